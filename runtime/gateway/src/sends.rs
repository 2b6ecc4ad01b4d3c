//! `/shards/sends`: messages between entities that keep failing.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde_json::json;

use crate::entities::entities;
use crate::fault::Fault;
use crate::gate::Gate;
use crate::query::Query;

/// `GET /shards/sends`
pub(crate) async fn list(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let patience = Query::of(&request, &["timeout_ms"])?.patience(&request, &gate.config)?;
    Ok(HttpResponse::Ok().json(patience.wait(entities(&gate)?.failed_sends()).await?))
}

/// `DELETE /shards/sends/{shard}/{number}`
pub(crate) async fn delete(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let patience = Query::of(&request, &["timeout_ms"])?.patience(&request, &gate.config)?;
    let part = |name| request.match_info().query(name);
    let (Ok(shard), Ok(number)) = (part("shard").parse(), part("number").parse()) else {
        return Err(Fault::Malformed(
            "write /shards/sends/SHARD/NUMBER, as /shards/sends lists them".to_owned(),
        ));
    };
    let dropped =
        entities(&gate)?.drop_send(shard, number, patience.left()).await.map_err(Fault::SendKept)?;
    Ok(HttpResponse::Ok().json(json!({ "dropped": dropped })))
}
