//! `/nodes`: the members of the cluster, and letting them go.
//!
//! Not the members of a map's group: those are `/members`.

use std::collections::BTreeSet;

use actix_web::http::{Method, StatusCode};
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};
use synod::internal::{recent_verdict, replace_member, verdict_within};
use synod::services::members::{ClusterMember, ClusterStatus, MemberState, UpgradeError};
use synod::transport::PeerName;

use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::{Query, malformed};
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// The cluster as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nodes {
    /// The number of this view. It grows with every change.
    pub view: u64,
    /// How many further nodes may fail before the first map stops. `null` if it has no majority now.
    pub spare: Option<usize>,
    /// The same in words, with what to do if something is wrong.
    pub summary: String,
    /// The members, in the order of their names.
    pub nodes: Vec<MemberNode>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberNode {
    /// Its name.
    pub name: String,
    /// `joining`, `up`, `leaving`, `down` or `removed`.
    pub state: MemberState,
    /// Since when, in milliseconds after the Unix epoch.
    pub since_ms: u64,
    /// What it does for the first map: `leader`, `voter`, `witness` or nothing.
    pub duty: Option<String>,
    /// Where its peers reach it.
    pub endpoint: String,
    /// Where clients reach its HTTP. Empty if it did not tell.
    pub http: String,
    /// Its rack, room or data centre. Empty if it was not told.
    pub zone: String,
    /// What it is for.
    pub roles: Vec<String>,
    /// Its version.
    pub version: String,
    /// The process. A node that starts again has a later one.
    pub incarnation: u64,
    /// How often this process was taken for dead in the last ten minutes or so.
    pub falls: u32,
    /// The members that it cannot reach.
    pub unreachable: Vec<String>,
}

const PARAMETERS: &[&str] = &["after", "timeout_ms"];

/// `GET /nodes`. With `after`, it waits for a later view than that.
pub(crate) async fn list(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, PARAMETERS)?;
    let deadline = query.deadline(&request, &state.config)?;
    let after = query.number("after")?.unwrap_or_default();
    let Ok(status) = state.first.nodes(after, deadline.left()).await;
    let mut spare = status.spare();
    // The view gives only an upper limit: a voter that is up may lag, or have lost its disk.
    if let Some(node) = state.first.node().filter(|_| spare > Some(0)) {
        spare = spare.min(Some(recent_verdict(&node).await.spare_voters.unwrap_or_default()));
    }
    Ok(HttpResponse::Ok().json(Nodes::of(&status, spare)))
}

/// `PUT /nodes/{node}/drain`
pub(crate) async fn drain(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = deadline_of(&request, &state)?;
    let name = named(&request);
    if let Some(node) = state.first.node().filter(|node| node.cluster().is_ok())
        && let Some(reason) = verdict_within(&node, deadline.left() / 4).await.differing_copy(&name)
    {
        return Ok(HttpResponse::from_error(HttpError::new(StatusCode::CONFLICT, reason)));
    }
    let member = deadline.finish(state.first.drain_node(name.clone())).await??;
    Ok(HttpResponse::Ok().json(MemberNode::of(&name, &member)))
}

/// `DELETE /nodes/{node}/drain`
pub(crate) async fn cancel_drain(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let (deadline, name) = (deadline_of(&request, &state)?, named(&request));
    let cluster = state.first.node().and_then(|node| node.cluster().ok());
    let cluster = cluster.ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    let member = deadline.finish(cluster.cancel_drain(&name)).await??;
    Ok(HttpResponse::Ok().json(MemberNode::of(&name, &member)))
}

/// `DELETE /nodes/{node}`
pub(crate) async fn remove(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = deadline_of(&request, &state)?;
    let name = named(&request);
    let member = deadline.finish(state.first.remove_node(name.clone())).await??;
    Ok(HttpResponse::Ok().json(MemberNode::of(&name, &member)))
}

/// `PUT /nodes/{node}/successor?name=`
pub(crate) async fn replace(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["name", "timeout_ms"])?;
    let (deadline, old) = (query.deadline(&request, &state.config)?, named(&request));
    let new = query.text("name")?.ok_or_else(|| malformed("name", "give the name of the new node"))?;
    let node = state.first.node().ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    let left = deadline.finish(replace_member(&node, &old, &new)).await??;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "done": left.is_empty(), "left": left })))
}

/// `DELETE /admin/repair/vacancies`
pub(crate) async fn shrink(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let deadline = deadline_of(&request, &state)?;
    let cluster = state.first.node().and_then(|node| node.cluster().ok());
    let cluster = cluster.ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    deadline.finish(cluster.accept_fewer_voters()).await??;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "vacancies": 0 })))
}

/// `POST /admin/upgrade/finish`
pub(crate) async fn finish_upgrade(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let deadline = deadline_of(&request, &state)?;
    let node = state.first.node().ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    match deadline.finish(node.finish_upgrade()).await? {
        Ok(()) => Ok(HttpResponse::Ok().json(serde_json::json!({ "finished": true }))),
        Err(UpgradeError::Map(error)) => Err(error.into()),
        Err(refusal) => Err(Fault::Upgrade(refusal)),
    }
}

/// `PUT, DELETE /admin/repair/suspension`
pub(crate) async fn suspend_repair(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let (deadline, suspends) = (deadline_of(&request, &state)?, request.method() == Method::PUT);
    let cluster = state.first.node().and_then(|node| node.cluster().ok());
    let cluster = cluster.ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    let change =
        async { if suspends { cluster.suspend_repair().await } else { cluster.resume_repair().await } };
    deadline.finish(change).await??;
    Ok(HttpResponse::Ok().json(serde_json::json!({ "suspended": suspends })))
}

/// `PUT, DELETE /admin/writes/closure`
pub(crate) async fn close_writes(
    request: HttpRequest,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let (deadline, closes) = (deadline_of(&request, &state)?, request.method() == Method::PUT);
    let cluster = state.first.node().and_then(|node| node.cluster().ok());
    let cluster = cluster.ok_or_else(|| Fault::NoRoute(request.path().to_owned()))?;
    let change =
        async { if closes { cluster.close_for_writes().await } else { cluster.open_for_writes().await } };
    let unconfirmed: Vec<String> = deadline.finish(change).await??.iter().map(ToString::to_string).collect();
    Ok(HttpResponse::Ok().json(serde_json::json!({ "closed": closes, "unconfirmed": unconfirmed })))
}

fn deadline_of(request: &HttpRequest, state: &GatewayState) -> Result<Deadline, Fault> {
    Query::of(request, &["timeout_ms"])?.deadline(request, &state.config)
}

fn named(request: &HttpRequest) -> String {
    request.match_info().query("node").to_owned()
}

impl Nodes {
    fn of(status: &ClusterStatus, spare: Option<usize>) -> Self {
        let node = |(name, member): (&PeerName, &ClusterMember)| {
            let duty = if status.leader.as_ref() == Some(name) {
                Some("leader")
            } else if status.voters.contains(name) {
                Some("voter")
            } else if status.witnesses.contains(name) {
                Some("witness")
            } else {
                None
            };
            let unreachable = status.unreachable.get(name).into_iter().flatten().map(ToString::to_string);
            MemberNode {
                duty: duty.map(str::to_owned),
                unreachable: unreachable.collect(),
                ..MemberNode::of(name.as_str(), member)
            }
        };
        Self {
            view: status.view.number,
            spare: status.leader.as_ref().and(spare),
            summary: summary(status, spare),
            nodes: status.view.members.iter().map(node).collect(),
        }
    }
}

impl MemberNode {
    fn of(name: &str, member: &ClusterMember) -> Self {
        let ClusterMember { incarnation, state, since_ms, endpoint, version, zone, roles, http, falls } =
            member.clone();
        let (name, duty, unreachable) = (name.to_owned(), None, Vec::new());
        Self {
            name,
            state,
            since_ms,
            duty,
            endpoint,
            http,
            zone,
            roles,
            version,
            incarnation,
            falls,
            unreachable,
        }
    }
}

/// One sentence: what the cluster survives.
fn summary(status: &ClusterStatus, spare: Option<usize>) -> String {
    let electors: BTreeSet<&PeerName> = status.voters.iter().chain(&status.witnesses).collect();
    let down = electors
        .iter()
        .filter(|name| status.view.members.get(**name).is_some_and(|member| !member.state.is_present()));
    let down: Vec<&str> = down.map(|name| name.as_str()).collect();
    let down = match down.as_slice() {
        [] => String::new(),
        [one] => format!(", {one} is down"),
        several => format!(", {} are down", several.join(" and ")),
    };
    let voters = electors.len();
    let down = if spare < status.spare() { down + ", and not all are known to count" } else { down };
    match spare {
        _ if voters == 0 => "This node does not know who votes.".to_owned(),
        None => format!("The cluster has lost its majority: start the missing voters{down}."),
        Some(_) if status.leader.is_none() => {
            "The cluster has no leader, so this list may be out of date: start the missing voters.".to_owned()
        }
        Some(0) => format!("No voter may fail: there are {voters}{down}."),
        Some(1) => format!("One more voter may fail: there are {voters}{down}."),
        Some(spare) => format!("{spare} more voters may fail: there are {voters}{down}."),
    }
}
