//! The routes by which an operator reads the history of an entity and rebuilds its state.

use actix_web::http::{Method, StatusCode};
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde_json::json;
use synod::protocols::Outcome;
use synod::services::entities::{HistoryError, RebuildMode};

use crate::request::query::Query;
use crate::routes::change_log::log_change;
use crate::routes::entity_admin::{pool_of, required};
use crate::routes::kind_names::stored_kind;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /admin/entities/history`
pub(crate) async fn read(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "id", "after", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, id) = (required(&query, "kind")?, required(&query, "id")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let (kind, after) = (stored_kind(&state, kind), query.number("after")?.unwrap_or(0));
    let page = pool.history_by_host(&kind, &id, after, deadline.left()).await.map_err(http_error)?;
    let mut events = Vec::new();
    for it in &page.events {
        events.push(json!({
            "number": it.number, "time_ms": it.time_ms, "message": it.message, "caller": it.caller,
            "event": it.to_json(),
        }));
    }
    Ok(HttpResponse::Ok().json(json!({ "events": events, "next": page.next })))
}

/// `POST /admin/entities/rebuild`, and `GET` for a dry run
pub(crate) async fn rebuild(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "id", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, id) = (required(&query, "kind")?, required(&query, "id")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    let mode = if request.method() == Method::POST { RebuildMode::Write } else { RebuildMode::DryRun };
    let report = pool.rebuild(&kind, &id, mode, deadline.left()).await;
    match (&report, mode) {
        (Ok(report), RebuildMode::Write) if report.differs => log_change(&request, "written"),
        (Err(HistoryError::Ask(_)), RebuildMode::Write) => log_change(&request, "failed or unknown"),
        _ => {}
    }
    Ok(HttpResponse::Ok().json(report.map_err(http_error)?))
}

fn http_error(error: HistoryError) -> HttpError {
    let (status, outcome) = match &error {
        HistoryError::Ask(ask) => (StatusCode::SERVICE_UNAVAILABLE, ask.outcome),
        HistoryError::NoHistory(_) => (StatusCode::NOT_FOUND, Outcome::NotExecuted),
        HistoryError::Refused(_) => (StatusCode::CONFLICT, Outcome::NotExecuted),
        _ => (StatusCode::BAD_REQUEST, Outcome::NotExecuted),
    };
    HttpError::new(status, error).with_outcome(outcome)
}
