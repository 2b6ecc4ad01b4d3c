//! `/groups`: maps beside the cluster's first one, made and removed while it runs, each with its own log, leader and members.
//!
//! What a group holds is served below its path, by the handlers of the first map ([`GatewayState::service`]).
//!
//! [`GatewayState::service`]: crate::state::gateway_state::GatewayState::service

use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use synod::node::{Founders, GroupError, Listed};
use synod::protocols::LogIndex;
use synod::transport::PeerName;

use crate::fault::Fault;
use crate::request::body;
use crate::request::group_path::named;
use crate::request::query::Query;
use crate::state::gateway_state::GatewayState;

const PARAMETERS: &[&str] = &["timeout_ms"];
const BODY_LIMIT: usize = 64 << 10;

/// A group in the list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// Who has founded it. `/groups/{name}/members` says who its members are by now.
    pub founders: Founding,
    /// The index of the first map from which it is in the list.
    pub index: u64,
    /// The name of the replicated service, for programs.
    pub service: String,
}

/// Who founds a group, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Founding {
    /// Those who hold the data and vote.
    pub voters: Vec<String>,
    /// Those who vote and keep terms and positions only.
    #[serde(default)]
    pub witnesses: Vec<String>,
}

/// `GET /groups`
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let groups: Vec<Group> = listed(&request, &state).await?.into_iter().map(Group::from).collect();
    Ok(HttpResponse::Ok().json(groups))
}

/// `GET /groups/{group}`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let (name, groups) = (named(&request), listed(&request, &state).await?);
    let group = groups.into_iter().find(|group| group.name == name).ok_or(Fault::NoGroup(name))?;
    Ok(HttpResponse::Ok().json(Group::from(group)))
}

/// `PUT /groups/{group}`
pub(crate) async fn put(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let deadline = Query::of(&request, PARAMETERS)?.deadline(&request, &state.config)?;
    let body = body::read(&request, payload, BODY_LIMIT, deadline).await?;
    let founders = if body.is_empty() { None } else { Some(founders(&body)?) };
    let (group, made) = state.first.add_group(named(&request), founders, deadline.left()).await?;
    let mut response = if made { HttpResponse::Created() } else { HttpResponse::Ok() };
    Ok(response.json(Group::from(group)))
}

/// `DELETE /groups/{group}`
pub(crate) async fn delete(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["timeout_ms", "index"])?;
    let (deadline, index) = (query.deadline(&request, &state.config)?, query.number("index")?.map(LogIndex));
    let name = named(&request);
    if state.first.remove_group(name.clone(), index, deadline.left()).await? {
        Ok(HttpResponse::NoContent().finish())
    } else {
        Err(Fault::NoGroup(name))
    }
}

async fn listed(request: &HttpRequest, state: &GatewayState) -> Result<Vec<Listed>, Fault> {
    let deadline = Query::of(request, PARAMETERS)?.deadline(request, &state.config)?;
    Ok(deadline.wait(state.first.groups()).await??)
}

fn founders(body: &[u8]) -> Result<Founders, Fault> {
    let malformed = |error: String| Fault::Malformed(format!("the body: {error}"));
    let founding: Founding = serde_json::from_slice(body).map_err(|error| malformed(error.to_string()))?;
    let name = |name: &String| {
        PeerName::new(name).ok_or_else(|| malformed(format!("{name:?} is no name of a node")))
    };
    let names = |names: &[String]| names.iter().map(name).collect::<Result<_, _>>();
    Ok(Founders { voters: names(&founding.voters)?, witnesses: names(&founding.witnesses)? })
}

impl From<Listed> for Group {
    fn from(group: Listed) -> Self {
        let names = |names: &[PeerName]| names.iter().map(ToString::to_string).collect();
        let Founders { voters, witnesses } = &group.founders;
        Self {
            founders: Founding { voters: names(voters), witnesses: names(witnesses) },
            index: group.index.0,
            service: group.service(),
            name: group.name,
        }
    }
}

impl From<GroupError> for Fault {
    fn from(error: GroupError) -> Self {
        match error {
            // As whatever else the map does not do.
            GroupError::List(error) => Self::Map(error),
            error => Self::Group(error),
        }
    }
}
