//! The routes that describe the cluster itself: this node, the members, and the leader and voters of the first map.

use std::time::Duration;

use actix_web::HttpResponse;
use serde_json::json;
use synod::services::members::{ClusterMember, View};
use synod_http::{HttpResult, RouteRequest};
use tokio::time::timeout;

use crate::consul::blocking::{BlockingQuery, indexed};
use crate::consul::json::ConsulNode;
use crate::consul::parameters::{DATACENTER, Parameters};
use crate::consul::visibility::synced_registry;

/// How long a node that knows no leader waits for a linearizable read.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn agent(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    let node = request.node();
    let (name, address) = (node.name().as_str(), node.address());
    Ok(HttpResponse::Ok().json(json!({
        "Config": {
            "Datacenter": DATACENTER,
            "PrimaryDatacenter": DATACENTER,
            "NodeName": name,
            "NodeID": "",
            "Server": true,
            "Version": env!("CARGO_PKG_VERSION"),
        },
        "Member": { "Name": name, "Addr": address.ip(), "Port": address.port(), "Status": 1, "Tags": {} },
        "Meta": {},
    })))
}

pub(super) async fn datacenters(request: RouteRequest) -> HttpResult<HttpResponse> {
    Parameters::of(&request)?;
    Ok(HttpResponse::Ok().json([DATACENTER]))
}

/// The members that are present.
pub(super) async fn nodes(request: RouteRequest) -> HttpResult<HttpResponse> {
    let query = BlockingQuery::of(&request, &Parameters::of(&request)?)?;
    synced_registry(&request).await?;
    let mut views = request.node().cluster()?.views();
    let view = loop {
        let view = views.borrow_and_update().clone();
        if !query.waits(view.number.max(1), views.changed()).await || views.has_changed().is_err() {
            break view;
        }
    };
    let index = view.number.max(1);
    let present = view.members.iter().filter(|(_, member)| member.state.is_present());
    let nodes = present.map(|(name, member)| ConsulNode::new(name.as_str(), host(member), index));
    Ok(indexed(index, nodes.collect::<Vec<_>>()))
}

/// The empty text without a leader. Clients use this route as a probe.
pub(super) async fn leader(request: RouteRequest) -> HttpResult<HttpResponse> {
    Ok(HttpResponse::Ok().json(leader_and_voters(&request).await?.0.unwrap_or_default()))
}

pub(super) async fn peers(request: RouteRequest) -> HttpResult<HttpResponse> {
    Ok(HttpResponse::Ok().json(leader_and_voters(&request).await?.1))
}

/// Their endpoints. A node without a vote may not know them. It stands in for them while the leader answers it.
async fn leader_and_voters(request: &RouteRequest) -> HttpResult<(Option<String>, Vec<String>)> {
    Parameters::of(request)?;
    let cluster = request.node().cluster()?;
    let (mut leader, mut duties) =
        cluster.map().overview().await.map(|it| (it.leader, it.members)).unwrap_or_default();
    if leader.is_none() && timeout(LEADER_TIMEOUT, cluster.read_view()).await.is_ok_and(|read| read.is_ok()) {
        leader = Some(request.node().name().to_string());
    }
    let view = cluster.view();
    duties.retain(|_, duty| duty != "learner");
    let voters = duties.keys().chain(leader.as_ref().filter(|_| duties.is_empty()));
    let voters = voters.map(|name| endpoint(&view, name)).collect();
    Ok((leader.map(|name| endpoint(&view, &name)), voters))
}

/// The name while the view has no endpoint for it.
fn endpoint(view: &View, name: &str) -> String {
    let found = view.members.iter().find(|(other, it)| other.as_str() == name && !it.endpoint.is_empty());
    found.map_or(name, |(_, member)| &member.endpoint).to_owned()
}

/// The host at which peers reach a member. Empty while it is not known.
pub(super) fn host(member: &ClusterMember) -> &str {
    member.endpoint.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']))
}
