//! `/leader`: handing leadership of the map's group to another member.
//!
//! Who may do that is the configuration's to say, as for members. Who leads is told by `/status`.

use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};

use crate::backend::roster::Leads;
use crate::fault::Fault;
use crate::request::query::Query;
use crate::state::gateway_state::GatewayState;

const PARAMETERS: &[&str] = &["to", "timeout_ms"];

/// `PUT /leader`
pub(crate) async fn put(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, PARAMETERS)?;
    let deadline = query.deadline(&request, &state.config)?;
    let service = state.service(&request, deadline).await?;
    let leader = service.transfer(query.text("to")?, deadline.left()).await?;
    Ok(HttpResponse::Ok().json(Leads { leader }))
}
