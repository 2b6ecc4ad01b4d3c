//! `/admin/entities/set-aside`: an operator lists, quarantines, releases and skips work.

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde_json::json;
use synod::protocols::Outcome;
use synod::services::entities::SetAsideError;

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::entity_admin::{pool_of, required};
use crate::routes::kind_names::stored_kind;
use crate::routes::pools::for_call;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /admin/entities/set-aside`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let any = deadline.wait(for_call(&state, "")).await??;
    let entries = deadline.wait(any.set_aside()).await?.map_err(refusal)?;
    Ok(HttpResponse::Ok().json(json!({ "entries": entries })))
}

/// `POST /admin/entities/set-aside/{change}`
pub(crate) async fn change(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "id", "work", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, id, work) = (required(&query, "kind")?, required(&query, "id")?, query.text("work")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    let changed = match request.match_info().query("change") {
        "quarantine" if work.is_some() => {
            Err(SetAsideError::Invalid("a quarantine covers the whole entity: leave \"work\" out".to_owned()))
        }
        "quarantine" => deadline.finish(pool.quarantine(&kind, &id)).await?.map(|()| 1),
        "release" => deadline.finish(pool.release(&kind, &id, work.as_deref())).await?,
        "skip" => deadline.finish(pool.skip(&kind, &id, &required(&query, "work")?)).await?.map(|()| 1),
        _ => return Err(Fault::NoRoute(request.path().to_owned()).into()),
    };
    Ok(HttpResponse::Ok().json(json!({ "changed": changed.map_err(refusal)? })))
}

fn refusal(error: SetAsideError) -> HttpError {
    match error {
        SetAsideError::Invalid(_) => HttpError::new(StatusCode::BAD_REQUEST, error),
        SetAsideError::Rows(error) => error.into(),
        _ => HttpError::new(StatusCode::SERVICE_UNAVAILABLE, error).with_outcome(Outcome::Unknown),
    }
}
