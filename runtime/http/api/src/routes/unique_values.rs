//! `/admin/entities/claims`: claims the unique values of stored entities, and frees one.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use synod::error::{AskError, Cause};
use synod::services::entities::TransactionError;

use crate::request::query::Query;
use crate::routes::entity_admin::{answer, pool_of, required};
use crate::routes::kind_names::stored_kind;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `POST /admin/entities/claims`
pub(crate) async fn claim(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "name", "after", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, name, after) = (required(&query, "kind")?, required(&query, "name")?, query.text("after")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    let page = deadline.finish(pool.claim_values(&kind, &name, after.as_deref(), deadline.left())).await;
    Ok(answer(page?)?)
}

/// `DELETE /admin/entities/claims`
pub(crate) async fn free(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["name", "value", "owner", "timeout_ms"])?;
    let (deadline, name) = (query.deadline(&request, &state.config)?, required(&query, "name")?);
    let pool = deadline.wait(pool_of(&state, &name)).await??;
    let freed = match (query.text("value")?, query.text("owner")?) {
        (Some(value), None) => deadline.finish(pool.free_value(&name, &value)).await,
        (None, Some(owner)) => deadline.finish(pool.free_value_of(&name, &owner)).await,
        _ => return Err(HttpError::bad_request("give either `value` or `owner`").into()),
    };
    let owner = freed?.map_err(|error| match error {
        TransactionError::Ask(AskError { cause: Cause::Unsupported, .. }) => {
            HttpError::bad_request(format!("there are no unique values called {name:?}"))
        }
        error => HttpError::from(error),
    })?;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "owner": owner })))
}
