//! The actor of each node that serves nodes without the first map's data, and receives reports of unreachable members.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use futures_util::future::join_all;
use synod_actors::actor::{ActorSystem, NamedRef};
use synod_macros::Remote;
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::timeout;

use crate::kv::Consistency;
use crate::members::fencing::row::KnownFences;
use crate::members::fencing::state::FitnessReport;
use crate::members::local_view::LocalView;
use crate::members::messages::{
    AskMembers, AskViewChanges, ConfirmRow, FindSteady, MapMembers, Members, MembersReply, ReportFitness,
    ReportUnreachable, ViewChanges,
};
use crate::members::view::View;

/// How long a question waits for a later view. Shorter than an ask.
const LONG_POLL: Duration = Duration::from_secs(3);

/// How long another node may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How long a voter may take to confirm a row. The caller reads the row afterwards.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a member may take to answer about links, and the same if it has to ask others.
pub(crate) const DIRECT_TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const RELAYED_TIMEOUT: Duration = Duration::from_secs(2);

/// The actor.
#[derive(Remote)]
#[remote(Members)]
pub(crate) struct MembersServer(pub(crate) Arc<LocalView>);

/// The name of the actor on a node.
pub(crate) fn name_on(node: &PeerName) -> String {
    format!("synod/members/{node}")
}

/// The actor of a node.
pub(crate) fn server_on(system: &ActorSystem, node: &PeerName) -> NamedRef<Members> {
    system.named_on(node.as_str(), &name_on(node))
}

/// What another node knows, once that is later than the view `after`, or after some seconds. `None` if it does not answer.
pub(crate) async fn ask(system: &ActorSystem, node: &PeerName, after: u64) -> Option<MembersReply> {
    let question = AskMembers { after, name: system.name().to_string() };
    let answer = server_on(system, node).ask(question).deadline(TIMEOUT).repeatable().await;
    answer.inspect_err(|error| tracing::debug!(%node, %error, "does not tell the members")).ok()
}

/// Like [`ask`], and learns who holds the first map. Only the members that differ from this node's view travel.
pub(crate) async fn next_view(local: &LocalView, node: &PeerName) -> Option<View> {
    let (system, before) = (&local.system, local.view());
    let set_core = |core: &MapMembers, leader: &Option<String>| {
        if !core.voters.is_empty() {
            local.set_core(core.clone(), leader.clone());
        }
    };
    let asked = server_on(system, node).ask(AskViewChanges { after: before.number });
    match asked.deadline(TIMEOUT).repeatable().await {
        Ok(changes) => {
            set_core(&changes.core, &changes.leader);
            local.fencing.learn(changes.fences.clone());
            if let Some(view) = changes.applied_to(&before) {
                return Some(view);
            }
        }
        Err(error) => {
            tracing::debug!(%node, %error, "does not tell the members");
            return None;
        }
    }
    let reply = ask(system, node, before.number).await?;
    set_core(&reply.core, &reply.leader);
    Some(reply.view())
}

/// Whether a linearizable read of `key` would give the value written at `index`. False if that is not known soon.
///
/// It spares nodes without a vote the value of a large row. Voters are few, and always get false.
pub(super) async fn is_latest(local: &LocalView, key: &str, index: LogIndex) -> bool {
    let (system, voters) = (&local.system, local.linked_voters());
    if voters.is_empty() || local.core().voters.iter().any(|voter| voter == system.name().as_str()) {
        return false;
    }
    let voter = &voters[(node_id(system.name()).0 % voters.len() as u64) as usize];
    let asked = server_on(system, voter).ask(ConfirmRow { key: key.to_owned(), index: index.0 });
    asked.deadline(CONFIRM_TIMEOUT).await.unwrap_or(false)
}

/// Those of `nodes` that `asked` finds steady. Empty if it does not answer.
pub(crate) async fn find_steady(
    system: &ActorSystem,
    asked: &PeerName,
    nodes: BTreeSet<NodeId>,
    deadline: Duration,
) -> BTreeSet<NodeId> {
    server_on(system, asked).ask(FindSteady { nodes }).deadline(deadline).await.unwrap_or_default()
}

/// Sends a report to `voters`, and through a `relay` to those that it reaches. Learns the fences from their answers.
pub(crate) async fn report_fitness(
    local: &LocalView,
    report: FitnessReport,
    voters: Vec<PeerName>,
    relay: Option<PeerName>,
) {
    local.fencing.record(report.clone());
    let direct = voters.into_iter().map(|voter| (voter, false));
    let send = |(node, is_relayed): (PeerName, bool)| {
        let message = ReportFitness { report: report.clone(), is_relayed };
        async move {
            if let Ok(fences) = server_on(&local.system, &node).ask(message).deadline(DIRECT_TIMEOUT).await {
                local.fencing.learn(fences);
            }
        }
    };
    join_all(direct.chain(relay.map(|relay| (relay, true))).map(send)).await;
}

/// Waits for a later view than `after`, at most for [`LONG_POLL`].
async fn await_view(local: &LocalView, after: u64) {
    // A leader that this node only remembers may be gone.
    local.receives_changes().await;
    let mut views = local.views();
    // An answer without news shows that this node is there.
    let _ = timeout(LONG_POLL, views.wait_for(|view| view.number > after)).await;
}

impl Actor for MembersServer {
    type Context = Context<Self>;
}

impl Handler<AskMembers> for MembersServer {
    type Result = ResponseFuture<MembersReply>;

    fn handle(&mut self, question: AskMembers, _: &mut Context<Self>) -> Self::Result {
        let local = self.0.clone();
        Box::pin(async move {
            await_view(&local, question.after).await;
            local.reply(&question.name)
        })
    }
}

impl Handler<AskViewChanges> for MembersServer {
    type Result = ResponseFuture<ViewChanges>;

    fn handle(&mut self, AskViewChanges { after }: AskViewChanges, _: &mut Context<Self>) -> Self::Result {
        let local = self.0.clone();
        Box::pin(async move {
            tokio::select! {
                biased;
                () = await_view(&local, after) => {}
                () = local.fencing.changed.notified() => {}
            }
            local.changes(after)
        })
    }
}

impl Handler<ConfirmRow> for MembersServer {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, ConfirmRow { key, index }: ConfirmRow, _: &mut Context<Self>) -> Self::Result {
        let map = self.0.map.clone();
        Box::pin(async move {
            let read = map.get_within(CONFIRM_TIMEOUT, &key, Consistency::Follower).await;
            read.is_ok_and(|read| read.value.is_some_and(|row| row.index.0 == index))
        })
    }
}

impl Handler<ReportUnreachable> for MembersServer {
    type Result = ();

    fn handle(&mut self, report: ReportUnreachable, _: &mut Context<Self>) {
        let Some(observer) = PeerName::new(&report.name) else { return };
        let unreachable = report.unreachable.iter().filter_map(|name| PeerName::new(name)).collect();
        self.0.report(&observer, &unreachable);
    }
}

impl Handler<FindSteady> for MembersServer {
    type Result = ResponseFuture<BTreeSet<NodeId>>;

    fn handle(&mut self, FindSteady { nodes }: FindSteady, _: &mut Context<Self>) -> Self::Result {
        let local = self.0.clone();
        Box::pin(async move {
            let (system, own) = (&local.system, node_id(local.system.name()));
            let is_steady = nodes.contains(&own) && local.fencing.links.lock().is_steady(system.core.now());
            let linked = system.members();
            let others = linked.iter().filter(|peer| nodes.contains(&node_id(peer)));
            let asked = others.map(|peer| find_steady(system, peer, [node_id(peer)].into(), DIRECT_TIMEOUT));
            join_all(asked).await.into_iter().flatten().chain(is_steady.then_some(own)).collect()
        })
    }
}

impl Handler<ReportFitness> for MembersServer {
    type Result = ResponseFuture<KnownFences>;

    fn handle(&mut self, message: ReportFitness, _: &mut Context<Self>) -> Self::Result {
        let local = self.0.clone();
        Box::pin(async move {
            if message.is_relayed {
                report_fitness(&local, message.report, local.linked_voters(), None).await;
            } else {
                local.fencing.record(message.report);
            }
            local.fencing.known()
        })
    }
}
