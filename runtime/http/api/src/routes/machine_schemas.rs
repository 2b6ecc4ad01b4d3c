//! `/admin/machines/schemas`: an operator reads the schemas of the declared state machines, and lets the cluster forget those of one.

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use serde_json::json;
use synod::services::members::Cluster;

use crate::request::query::Query;
use crate::routes::entity_admin::required;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /admin/machines/schemas`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let cluster = cluster_of(&state)?;
    let machines = deadline.wait(cluster.machine_schemas()).await?.map_err(HttpError::from)?;
    Ok(HttpResponse::Ok().json(json!({ "machines": machines })))
}

/// `DELETE /admin/machines/schemas`
pub(crate) async fn forget(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &["name", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let name = required(&query, "name")?;
    let cluster = cluster_of(&state)?;
    let forgotten = deadline.finish(cluster.forget_machine_schemas(&name)).await?.map_err(HttpError::from)?;
    Ok(HttpResponse::Ok().json(json!({ "forgotten": forgotten })))
}

fn cluster_of(state: &GatewayState) -> Result<Cluster, HttpError> {
    state.first.node().and_then(|node| node.cluster().ok()).ok_or_else(|| {
        HttpError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "only a cluster keeps schemas, and this node is in none",
        )
    })
}
