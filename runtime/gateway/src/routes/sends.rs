//! `/shards/sends`: messages between entities that keep failing.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::entities::entities;
use crate::state::gateway_state::GatewayState;

/// `GET /shards/sends`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    Ok(HttpResponse::Ok().json(deadline.wait(entities(&state)?.failed_sends()).await?))
}

/// `DELETE /shards/sends/{shard}/{number}`
pub(crate) async fn delete(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, &["timeout_ms"])?.deadline(&request, &state.config)?;
    let part = |name| request.match_info().query(name);
    let (Ok(shard), Ok(number)) = (part("shard").parse(), part("number").parse()) else {
        return Err(Fault::Malformed(
            "write /shards/sends/SHARD/NUMBER, as /shards/sends lists them".to_owned(),
        ));
    };
    let dropped =
        entities(&state)?.drop_send(shard, number, deadline.left()).await.map_err(Fault::SendKept)?;
    Ok(HttpResponse::Ok().json(json!({ "dropped": dropped })))
}
