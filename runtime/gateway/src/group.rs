//! `/groups`: maps beside the cluster's first one, made and removed while it runs, each with its own log, leader and members.
//!
//! What a group holds is served below its path, by the handlers of the first map ([`Gate::service`]).
//!
//! [`Gate::service`]: crate::gate::Gate::service

use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use synod::node::{Founders, GroupError, Listed};
use synod::protocols::LogIndex;
use synod::transport::PeerName;

use crate::body;
use crate::fault::Fault;
use crate::gate::Gate;
use crate::query::Query;
use crate::whose::named;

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
pub(crate) async fn list(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let groups: Vec<Group> = listed(&request, &gate).await?.into_iter().map(Group::from).collect();
    Ok(HttpResponse::Ok().json(groups))
}

/// `GET /groups/{group}`
pub(crate) async fn get(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let (name, groups) = (named(&request), listed(&request, &gate).await?);
    let group = groups.into_iter().find(|group| group.name == name).ok_or(Fault::NoGroup(name))?;
    Ok(HttpResponse::Ok().json(Group::from(group)))
}

/// `PUT /groups/{group}`
pub(crate) async fn put(
    request: HttpRequest,
    payload: Payload,
    gate: Data<Gate>,
) -> Result<HttpResponse, Fault> {
    let patience = Query::of(&request, PARAMETERS)?.patience(&request, &gate.config)?;
    let body = body::read(&request, payload, BODY_LIMIT, patience).await?;
    let founders = if body.is_empty() { None } else { Some(founders(&body)?) };
    let (group, made) = gate.first.add_group(named(&request), founders, patience.left()).await?;
    let mut response = if made { HttpResponse::Created() } else { HttpResponse::Ok() };
    Ok(response.json(Group::from(group)))
}

/// `DELETE /groups/{group}`
pub(crate) async fn delete(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["timeout_ms", "index"])?;
    let (patience, index) = (query.patience(&request, &gate.config)?, query.number("index")?.map(LogIndex));
    let name = named(&request);
    if gate.first.remove_group(name.clone(), index, patience.left()).await? {
        Ok(HttpResponse::NoContent().finish())
    } else {
        Err(Fault::NoGroup(name))
    }
}

async fn listed(request: &HttpRequest, gate: &Gate) -> Result<Vec<Listed>, Fault> {
    let patience = Query::of(request, PARAMETERS)?.patience(request, &gate.config)?;
    Ok(patience.wait(gate.first.groups()).await??)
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
