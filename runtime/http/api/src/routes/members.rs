//! `/members`: who the members of the map's group are, and leading it to others.
//!
//! Who may change them is the configuration's to say.

use std::time::Duration;

use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};

use crate::backend::roster::{MembersChanged, Roster};
use crate::backend::status::Role;
use crate::fault::Fault;
use crate::request::body;
use crate::request::deadline::Deadline;
use crate::request::query::Query;
use crate::state::gateway_state::GatewayState;

const PARAMETERS: &[&str] = &["timeout_ms"];
const BODY_LIMIT: usize = 64 << 10;
/// How long the members to be may take to catch up, unless the request says otherwise.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// `GET /members`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, PARAMETERS)?.deadline(&request, &state.config)?;
    let service = state.service(&request, deadline).await?;
    let members = deadline.wait(service.members()).await?.map_err(Fault::NotReady)?;
    // Such a node knows only the founders, or the members up to its removal.
    if deadline.wait(service.status()).await?.map_err(Fault::NotReady)?.role == Role::Outsider {
        return Err(Fault::Elsewhere(
            "this node is no member of the map's group and does not know who is: ask a member",
        ));
    }
    Ok(HttpResponse::Ok().json(members))
}

/// `PUT /members`
pub(crate) async fn put(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let asked = Query::of(&request, PARAMETERS)?.asked_deadline(&request, &state.config)?;
    let deadline = asked.unwrap_or_else(|| Deadline::new(CATCH_UP_TIMEOUT));
    let body = body::read(&request, payload, BODY_LIMIT, deadline).await?;
    let roster: Roster =
        serde_json::from_slice(&body).map_err(|error| Fault::Malformed(format!("the body: {error}")))?;
    let service = state.service(&request, deadline).await?;
    let index = service.change_members(roster, deadline.left()).await?;
    Ok(HttpResponse::Ok().json(MembersChanged { index: index.0 }))
}
