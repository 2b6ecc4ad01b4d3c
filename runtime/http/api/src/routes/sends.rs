//! `/shards/sends`: messages between entities that keep failing.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;

use crate::fault::Fault;
use crate::request::query::Query;
use crate::routes::pools::chosen;
use crate::state::gateway_state::GatewayState;

/// `GET /shards/sends`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    Ok(HttpResponse::Ok().json(deadline.wait(pool.failed_sends()).await?))
}

/// `DELETE /shards/sends/{shard}/{number}`
pub(crate) async fn delete(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["pool", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let part = |name| request.match_info().query(name);
    let (Ok(shard), Ok(number)) = (part("shard").parse(), part("number").parse()) else {
        return Err(Fault::Malformed(
            "write /shards/sends/SHARD/NUMBER, as /shards/sends lists them".to_owned(),
        ));
    };
    let pool = deadline.wait(chosen(&state, query.text("pool")?)).await??;
    let dropped = pool.drop_send(shard, number, deadline.left()).await.map_err(Fault::SendKept)?;
    Ok(HttpResponse::Ok().json(json!({ "dropped": dropped })))
}
