//! `/admin/entities`: kinds, ids, states and erasures of entities, for operators. `sends` has the routes that list and drop failing sends.
//!
//! Kinds and ids are parameters of the query: a path would lose ids such as `..` or the empty one on its way.

use std::sync::Arc;

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde::Serialize;
use synod::protocols::Outcome;
use synod::services::entities::{Entities, ErasureError, InspectError, PlacementError, RowCursor};

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::kind_names::stored_kind;
use crate::routes::pools::{chosen, for_call};
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// The number of ids in a page, unless the query has a limit.
const PAGE: usize = 1000;

/// `GET /admin/entities`
pub(crate) async fn kinds(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    Ok(answer(pool.kinds(deadline.left()).await)?)
}

/// `GET /admin/entities/schemas`
pub(crate) async fn schemas(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    let kinds = deadline.wait(pool.stored_schemas()).await?.map_err(schemas_error)?;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "kinds": kinds })))
}

/// `DELETE /admin/entities/schemas`
pub(crate) async fn forget_schemas(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "timeout_ms"])?;
    let (deadline, kind) = (query.deadline(&request, &state.config)?, required(&query, "kind")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    let forgotten = deadline.finish(pool.forget_schemas(&kind)).await?.map_err(schemas_error)?;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "forgotten": forgotten })))
}

fn schemas_error(error: PlacementError) -> HttpError {
    let PlacementError::Map(error) = error else {
        return HttpError::new(
            StatusCode::CONFLICT,
            "only a cluster keeps schemas, and this node is in none",
        );
    };
    error.into()
}

/// `GET /admin/entities/ids`
pub(crate) async fn ids(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "after", "limit", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, after) = (required(&query, "kind")?, query.text("after")?);
    let count = query.number("limit")?.map_or(PAGE, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    Ok(answer(pool.ids(&kind, after.as_deref(), count, deadline.left()).await)?)
}

/// `GET /admin/entities/entity`
pub(crate) async fn entity(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "id", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, id) = (required(&query, "kind")?, required(&query, "id")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    Ok(answer(pool.inspect(&kind, &id, deadline.left()).await)?)
}

/// `GET /admin/entities/rows`
pub(crate) async fn rows(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "id", "collection", "after", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, id) = (required(&query, "kind")?, required(&query, "id")?);
    let collection = required(&query, "collection")?;
    let after = query.text("after")?.map(|text| text.parse::<RowCursor>());
    let after = after.transpose().map_err(HttpError::bad_request)?;
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    Ok(answer(pool.inspect_rows(&kind, &id, &collection, after, deadline.left()).await)?)
}

/// `DELETE /admin/entities/entity`
pub(crate) async fn erase(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["kind", "id", "erased_ms", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let (kind, id) = (required(&query, "kind")?, required(&query, "id")?);
    let pool = deadline.wait(pool_of(&state, &kind)).await??;
    let kind = stored_kind(&state, kind);
    let erased = match query.number("erased_ms")? {
        Some(erased_ms) => pool.erase_again(&kind, &id, erased_ms, deadline.left()).await,
        None => pool.erase(&kind, &id, deadline.left()).await.map(|()| true),
    };
    let erased = erased.map_err(|error| {
        let (status, outcome) = match error {
            ErasureError::Ask(ask) => (StatusCode::SERVICE_UNAVAILABLE, ask.outcome),
            ErasureError::NoKind(_) => (StatusCode::NOT_FOUND, Outcome::NotExecuted),
            _ => (StatusCode::BAD_REQUEST, Outcome::NotExecuted),
        };
        HttpError::new(status, error).with_outcome(outcome)
    })?;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "erased": erased })))
}

/// `GET /admin/entities/erasures`
pub(crate) async fn erasures(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["pool", "after", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    Ok(answer(pool.erasures(query.text("after")?.as_deref(), deadline.left()).await)?)
}

/// `POST /admin/entities/purge`
pub(crate) async fn purge(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["run", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let any = deadline.wait(for_call(&state, "")).await??;
    // A purge may take longer than the request, whose answer has to arrive in time.
    Ok(answer(any.purge_disks(query.number("run")?, deadline.left() * 3 / 4).await)?)
}

/// `POST /admin/entities/sends/{shard}/{number}/retry`
pub(crate) async fn retry(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let part = |name| request.match_info().query(name);
    let (Ok(shard), Ok(number)) = (part("shard").parse(), part("number").parse()) else {
        let usage = "write /admin/entities/sends/SHARD/NUMBER/retry, as /admin/entities/sends lists them";
        return Err(Fault::Malformed(usage.to_owned()).into());
    };
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    let retried = pool.retry_send(shard, number, deadline.left()).await;
    Ok(answer(retried).map_err(|error| error.with_outcome(Outcome::Unknown))?)
}

/// The pool of a kind. Any pool can say that no pool has it.
pub(crate) async fn pool_of(state: &GatewayState, kind: &str) -> Result<Arc<Entities>, Fault> {
    let any = for_call(state, kind).await?;
    Ok(any.pool_of(kind).await.unwrap_or(any))
}

pub(crate) fn required(query: &Query<'_>, name: &str) -> Result<String, Fault> {
    query.text(name)?.ok_or_else(|| Fault::Malformed(format!("the parameter {name:?} is missing")))
}

pub(crate) fn answer(result: Result<impl Serialize, InspectError>) -> Result<HttpResponse, HttpError> {
    Ok(HttpResponse::Ok().json(result?))
}

impl From<InspectError> for HttpError {
    fn from(error: InspectError) -> Self {
        let status = match error {
            InspectError::Invalid(_) => StatusCode::BAD_REQUEST,
            InspectError::Client => StatusCode::FORBIDDEN,
            InspectError::NoKind(_) | InspectError::NoFeed(_) => StatusCode::NOT_FOUND,
            InspectError::Failed { .. } | InspectError::UnreadableFeed { .. } => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error)
    }
}
