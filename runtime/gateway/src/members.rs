//! `/members`: who the members of the map's group are, and leading it to others.
//!
//! Who may change them is the configuration's to say.

use std::time::Duration;

use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};

use crate::body;
use crate::fault::Fault;
use crate::gate::Gate;
use crate::patience::Patience;
use crate::query::Query;
use crate::roster::{MembersChanged, Roster};
use crate::status::Role;

const PARAMETERS: &[&str] = &["timeout_ms"];
const BODY_LIMIT: usize = 64 << 10;
/// How long the members to be may take to catch up, unless the request says otherwise.
const PATIENCE: Duration = Duration::from_secs(60);

/// `GET /members`
pub(crate) async fn get(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let patience = Query::of(&request, PARAMETERS)?.patience(&request, &gate.config)?;
    let service = gate.service(&request, patience).await?;
    let members = patience.wait(service.members()).await?.map_err(Fault::NotReady)?;
    // Such a node knows only the founders, or the members up to its removal.
    if patience.wait(service.status()).await?.map_err(Fault::NotReady)?.role == Role::Outsider {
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
    gate: Data<Gate>,
) -> Result<HttpResponse, Fault> {
    let asked = Query::of(&request, PARAMETERS)?.asked_patience(&request, &gate.config)?;
    let patience = asked.unwrap_or_else(|| Patience::new(PATIENCE));
    let body = body::read(&request, payload, BODY_LIMIT, patience).await?;
    let roster: Roster =
        serde_json::from_slice(&body).map_err(|error| Fault::Malformed(format!("the body: {error}")))?;
    let service = gate.service(&request, patience).await?;
    let index = service.change_members(roster, patience.left()).await?;
    Ok(HttpResponse::Ok().json(MembersChanged { index: index.0 }))
}
