//! The actor that tells another member how far this node's replicas are, and whether they count on that member.
//!
//! It wakes no group, and also answers for groups without a leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use serde::{Deserialize, Serialize};
use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_macros::{Remote, Wire, interface};
use synod_protocols::raft::{Raft, Role, Status};
use synod_protocols::{NodeId, Protocol};
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};
use synod_wire::error::Cause;
use tokio::time::timeout;

use crate::node::Node;
use crate::replicated::hosting::server::OpenReplicas;

pub(super) const PROGRESS_SERVER: &str = "synod/replica-progress";
/// Maximum number of services in one request.
pub(super) const SERVICES_MAX: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "PeerProgress")]
#[wire(id = "synod.replicas.AskProgress")]
pub(super) struct AskProgress {
    sender: u64,
    services: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) struct PeerProgress {
    /// In the order of the request.
    pub(super) replicas: Vec<PeerReplica>,
    pub(super) is_disk_slow: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub(super) enum PeerReplica {
    Empty,
    /// The node may have entries, but its replica does not answer.
    Unknown,
    Running(LogProgress),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub(super) struct LogProgress {
    pub(super) is_leader: bool,
    pub(super) term: u64,
    pub(super) last_index: u64,
    /// Whether the sender of the request is a member, or is being added.
    pub(super) lists_sender: bool,
}

impl LogProgress {
    pub(super) fn of(status: &Status, sender: NodeId) -> Self {
        let is_wanted = status.membership.goal().is_some_and(|goal| goal.contains_key(&sender));
        Self {
            is_leader: status.role == Role::Leader,
            term: status.term.0,
            last_index: status.last_index.0,
            lists_sender: is_wanted || status.membership.member(sender).is_some(),
        }
    }
}

interface!(pub(super) ProgressApi = "synod.replicas.progress" { AskProgress });

#[derive(Clone, Remote)]
#[remote(ProgressApi)]
pub(super) struct ProgressServer {
    pub(super) system: ActorSystem,
    pub(super) services: Arc<OpenReplicas>,
    pub(super) is_disk_slow: Arc<AtomicBool>,
}

impl Actor for ProgressServer {
    type Context = Context<Self>;
}

impl Handler<AskProgress> for ProgressServer {
    type Result = ResponseFuture<PeerProgress>;

    fn handle(&mut self, request: AskProgress, _: &mut Context<Self>) -> Self::Result {
        let server = self.clone();
        Box::pin(async move {
            let asked = request.services.iter().take(SERVICES_MAX);
            let replicas = join_all(asked.map(|it| server.replica(it, NodeId(request.sender)))).await;
            PeerProgress { replicas, is_disk_slow: server.is_disk_slow.load(Ordering::Relaxed) }
        })
    }
}

impl ProgressServer {
    async fn replica(&self, service: &str, sender: NodeId) -> PeerReplica {
        let Some(open) = self.services.0.lock().get(service).cloned() else {
            let (node, machine) = (Node::around(&self.system), MachineId::of(Raft::NAME, service));
            let is_stored = node.is_none_or(|it| it.drivers().is_some_and(|it| it.store().knows(machine)));
            return if is_stored { PeerReplica::Unknown } else { PeerReplica::Empty };
        };
        match open.replica.status().await {
            Ok(status) if status.last_index.0 == 0 => PeerReplica::Empty,
            Ok(status) => PeerReplica::Running(LogProgress::of(&status, sender)),
            Err(_) => PeerReplica::Unknown,
        }
    }
}

/// Asks a member. [`Cause::NoSuchActor`] if it has no replica at all.
pub(super) async fn progress_on(
    system: &ActorSystem,
    peer: &PeerName,
    services: Vec<String>,
) -> Result<PeerProgress, Cause> {
    let ask = async {
        let server = system.find_on::<ProgressApi>(peer.as_str(), PROGRESS_SERVER).await?;
        let request = AskProgress { sender: node_id(system.name()).0, services };
        server.ask(request).deadline(TIMEOUT).await.map_err(|_| Cause::Unreachable)
    };
    timeout(TIMEOUT, ask).await.unwrap_or(Err(Cause::Unreachable))
}
