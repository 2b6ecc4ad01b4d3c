//! `/admin/entities/import`: stores lines of an export in their entities.

use actix_web::http::StatusCode;
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse, Result};
use synod::internal::entities::ImportMode;

use crate::request::body;
use crate::request::query::{Query, malformed};
use crate::routes::change_log::log_change;
use crate::routes::pools::for_call;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

const BODY_BYTES_MAX: usize = 16 << 20;
const LINES_MAX: usize = 4_096;

/// `POST /admin/entities/import`
pub(crate) async fn post(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse> {
    let query = Query::of(&request, &["overwrite", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let mode = match query.text("overwrite")?.as_deref() {
        None | Some("false") => ImportMode::Keep,
        Some("true") => ImportMode::Overwrite,
        Some(_) => return Err(malformed("overwrite", "it is true or false").into()),
    };
    let any = deadline.wait(for_call(&state, "")).await??;
    let body = body::read(&request, payload, BODY_BYTES_MAX, deadline).await?;
    let lines = str::from_utf8(&body).ok().filter(|text| text.lines().count() <= LINES_MAX);
    let lines = lines.ok_or_else(|| HttpError::bad_request("the body has at most 4,096 lines, in UTF-8"))?;
    check_open(&state)?;
    // The command tries its token with an empty request.
    let log = |stage: &str| {
        if !lines.is_empty() {
            log_change(&request, stage);
        }
    };
    log(&format!("begun with {} lines", lines.lines().count()));
    let report = deadline.finish(any.import_lines(lines, mode, deadline.left())).await?;
    let report = report.map_err(|error| HttpError::unknown(format!("an entity did not answer: {error}")))?;
    log(&format!(
        "{} written, {} unchanged, {} refused",
        report.written,
        report.unchanged,
        report.refused.len()
    ));
    Ok(HttpResponse::Ok().json(report))
}

/// Entities would answer as under overload, and the command would keep trying.
pub(crate) fn check_open(state: &GatewayState) -> Result<()> {
    if state.first.node().is_some_and(|node| node.system().is_closed_for_writes()) {
        let reason = "the cluster is closed for writes until `synod writes open`";
        return Err(HttpError::new(StatusCode::CONFLICT, reason).into());
    }
    Ok(())
}
