//! `/admin/entities/transactions`: an operator lists open transactions, and ends one whose decision was lost.

use std::sync::Arc;

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde_json::json;
use synod::protocols::Outcome;
use synod::services::entities::{Pools, Resolution, ResolveError};

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::entity_admin::required;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /admin/entities/transactions`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    // It ends before the request does, so that the error names the silent shard.
    let time = deadline.left() * 3 / 4;
    let (open, silent) =
        deadline.wait(pools(&state)?.reachable_transactions(time)).await?.map_err(HttpError::from)?;
    // An empty list means that no entity is locked.
    if let Some(error) = silent.first().filter(|_| open.is_empty()) {
        return Err(HttpError::from(error.clone()).into());
    }
    let mut listed = json!({ "transactions": open });
    if !silent.is_empty() {
        listed["errors"] = silent.iter().map(ToString::to_string).collect();
    }
    Ok(HttpResponse::Ok().json(listed))
}

/// `POST /admin/entities/transactions/{decision}`
pub(crate) async fn resolve(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["id", "timeout_ms"])?;
    let (id, deadline) = (required(&query, "id")?, query.deadline(&request, &state.config)?);
    let resolution = match request.match_info().query("decision") {
        "commit" => Resolution::Commit,
        "abort" => Resolution::Abort,
        _ => return Err(Fault::NoRoute(request.path().to_owned()).into()),
    };
    let resolved = deadline.finish(pools(&state)?.resolve_transaction(&id, resolution)).await?;
    Ok(HttpResponse::Ok().json(json!({ "resolved": resolved.map_err(refusal)? })))
}

fn pools(state: &GatewayState) -> Result<Arc<Pools>, HttpError> {
    let pools = state.first.pools();
    pools.ok_or_else(|| HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "this node reaches no entities"))
}

fn refusal(error: ResolveError) -> HttpError {
    match error {
        ResolveError::Inspect(error) => error.into(),
        ResolveError::UnderWay | ResolveError::Refused => HttpError::new(StatusCode::CONFLICT, error),
        _ => HttpError::new(StatusCode::SERVICE_UNAVAILABLE, error).with_outcome(Outcome::Unknown),
    }
}
