//! `/admin/actors`: an operator lists the actors of this node.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};

use crate::fault::Fault;
use crate::request::query::{Query, malformed};
use crate::state::gateway_state::GatewayState;

/// Default number of rows for each role.
const LIMIT: u64 = 100;
const LIMIT_MAX: u64 = 10_000;

/// `GET /admin/actors`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["limit", "timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let limit = query.number("limit")?.unwrap_or(LIMIT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(malformed("limit", &format!("give a number from 1 to {LIMIT_MAX}")));
    }
    let node = state.first.node().ok_or(Fault::Elsewhere("this node runs no actors"))?;
    let list = deadline.wait(node.list_actors(limit as usize)).await?;
    Ok(HttpResponse::Ok().json(list))
}
