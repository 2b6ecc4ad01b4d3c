//! The routes by which an administrator calls a method of any kind, and patches an entity.

use actix_web::http::StatusCode;
use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse, Result};
use synod::internal::entities::{GatewayAccess, PatchMode};
use synod::protocols::Outcome;
use synod::services::entities::Principal;

use crate::auth::admin::admit;
use crate::auth::authenticator::key_of_client;
use crate::fault::Fault;
use crate::request::body;
use crate::request::query::{Query, malformed};
use crate::routes::change_log::log_change;
use crate::routes::entities::{message_of, send};
use crate::routes::entity_admin::required;
use crate::routes::entity_import::check_open;
use crate::routes::kind_names::{stored_kind, stored_message};
use crate::routes::pools::for_call;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

const PATCH_BYTES_MAX: usize = 2 << 20;
const NOT_REBUILT: &str = "a rebuild may change its state, and cannot do so after a patch: run `synod entities rebuild` first, or give --without-rebuild (without_rebuild=true)";

/// A reply and a dry run show stored data.
fn admit_reader(request: &HttpRequest, state: &GatewayState) -> Result<(), Fault> {
    admit(request, &state.config, state.config.backup, "http.backup", "lets entities be inspected")
}

/// `POST /admin/entities/call`
pub(crate) async fn call(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse> {
    admit_reader(&request, &state)?;
    let query = Query::of(&request, &["kind", "id", "message", "issuer", "subject", "timeout_ms"])?;
    let (deadline, key) = (query.deadline(&request, &state.config)?, key_of_client(&request)?);
    let (kind, id) = (required(&query, "kind")?, required(&query, "id")?);
    let any = deadline.wait(for_call(&state, &kind)).await??;
    let message = stored_message(&request, &kind, required(&query, "message")?);
    if message.starts_with("synod.") {
        return Err(malformed("message", "it is a method of the program, such as account.Deposit").into());
    }
    let (kind, mut body) =
        (stored_kind(&state, kind), message_of(&request, payload, &state, deadline).await?);
    if query.has("issuer") || query.has("subject") {
        let caller = Principal::new(required(&query, "issuer")?, required(&query, "subject")?);
        body =
            caller.added_to(&body).ok_or_else(|| HttpError::bad_request("the body has to be an object"))?;
    }
    log_change(&request, "begun");
    let answer = send(&state, &any, GatewayAccess::Member, (&kind, &id, &message), key, body, deadline).await;
    log_change(&request, if answer.is_ok() { "answered" } else { "failed or unknown" });
    answer
}

/// `POST /admin/entities/patch`
pub(crate) async fn patch(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse> {
    admit_reader(&request, &state)?;
    let query = Query::of(&request, &["entity", "mode", "write", "without_rebuild", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (name, version) = (required(&query, "entity")?, query.text("write")?);
    let mode = match query.text("mode")?.as_deref() {
        None | Some("merge") => PatchMode::Merge,
        Some("replace") => PatchMode::Replace,
        Some("remove") => PatchMode::Remove,
        Some("restore") => PatchMode::Restore,
        Some(_) => return Err(malformed("mode", "it is merge, replace, remove or restore").into()),
    };
    let checks_history = version.is_some() && query.text("without_rebuild")?.as_deref() != Some("true");
    let any = deadline.wait(for_call(&state, "")).await??;
    let body = body::read(&request, payload, PATCH_BYTES_MAX, deadline).await?;
    let lines = str::from_utf8(&body).map_err(|_| HttpError::bad_request("the body is not UTF-8"))?;
    check_open(&state)?;
    let log = |stage: &str| {
        if version.is_some() {
            log_change(&request, stage);
        }
    };
    log("begun");
    let patched = async {
        if checks_history {
            let dry_run = any.patch(&name, lines, mode, None, deadline.left()).await?;
            match dry_run {
                Ok(report) if report.get("warning").is_some() => return Ok(Err(NOT_REBUILT.to_owned())),
                Ok(_) => {}
                Err(reason) => return Ok(Err(reason)),
            }
        }
        any.patch(&name, lines, mode, version.clone(), deadline.left()).await
    };
    match deadline.finish(patched).await? {
        Ok(Ok(report)) => {
            log(if report["differs"] == true { "written" } else { "unchanged" });
            Ok(HttpResponse::Ok().json(report))
        }
        Ok(Err(reason)) => {
            log("refused");
            Err(HttpError::new(StatusCode::CONFLICT, reason).with_outcome(Outcome::NotExecuted).into())
        }
        Err(error) => Err(HttpError::unknown(format!("the entity did not answer: {error}")).into()),
    }
}
