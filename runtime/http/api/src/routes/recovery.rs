//! `/shards/lost`: the shards that have lost their majority, and their recovery.

use actix_web::http::Method;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;
use synod::services::entities::{ClusterEntities, PlacementError, WithoutReplica};

use crate::fault::Fault;
use crate::request::query::{Query, malformed};
use crate::state::gateway_state::GatewayState;

/// `GET` and `POST /shards/lost`
pub(crate) async fn lost(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let recovers = request.method() == Method::POST;
    let known: &[&str] = if recovers { &["nodes", "empty", "timeout_ms"] } else { &["nodes", "timeout_ms"] };
    let query = Query::of(&request, known)?;
    let (deadline, nodes) =
        (query.deadline(&request, &state.config)?, query.text("nodes")?.unwrap_or_default());
    let nodes: Vec<&str> = nodes.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    let without_replica = match query.text("empty")?.as_deref() {
        None | Some("false") => WithoutReplica::Wait,
        Some("true") => WithoutReplica::BeginEmpty,
        Some(_) => return Err(malformed("empty", "write true or false")),
    };
    let cluster = state.first.node().and_then(|node| node.cluster().ok()).ok_or(PlacementError::NoCluster)?;
    let shards = if recovers {
        deadline.finish(cluster.recover_shards(&nodes, without_replica)).await??
    } else {
        deadline.wait(cluster.lost_shards(&nodes)).await??
    };
    Ok(HttpResponse::Ok().json(json!({ "shards": shards })))
}
