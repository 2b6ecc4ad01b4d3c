//! `/admin/machines`: an operator looks at the copies of a state machine, and chooses the one that all its replicas take.

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde_json::json;
use synod::internal::wire::json::untyped::json_of;
use synod::services::replicated::{ReplicaCause, ReplicaError};

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::entity_admin::required;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /admin/machines/state`
pub(crate) async fn show(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["name", "from", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (name, from) = (required(&query, "name")?, required(&query, "from")?);
    let node = state.first.node().ok_or(Fault::Elsewhere("this node runs no state machines"))?;
    let copy =
        deadline.wait(node.read_machine_state(&name, &from, deadline.left())).await?.map_err(refusal)?;
    let mut answer = json!({ "name": name, "from": from, "index": copy.index.0 });
    answer["state"] =
        json_of(&copy.answer).map_err(|error| HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, error))?;
    Ok(HttpResponse::Ok().json(answer))
}

/// `POST /admin/machines/adopt`
pub(crate) async fn adopt(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["name", "from", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (name, from) = (required(&query, "name")?, required(&query, "from")?);
    let node = state.first.node().ok_or(Fault::Elsewhere("this node runs no state machines"))?;
    let adopted = deadline.finish(node.adopt_machine_state(&name, &from, deadline.left())).await?;
    let index = adopted.map_err(refusal)?;
    Ok(HttpResponse::Ok().json(json!({ "name": name, "from": from, "index": index.0 })))
}

fn refusal(error: ReplicaError) -> HttpError {
    match error.cause {
        ReplicaCause::Forbidden(reason) => {
            HttpError::new(StatusCode::CONFLICT, reason).with_outcome(error.outcome)
        }
        _ => error.into(),
    }
}
