//! The actor of each member that answers with the facts and problems of its services.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use futures_util::future::join3;
use serde::{Deserialize, Serialize};
use synod_actors::actor::SpawnError;
use synod_actors::actor::request_schemas::{ActorSchemaApi, AskActorSchemas, FACTS_ACTOR};
use synod_actors::boxed_join::join_all;
use synod_macros::{Remote, Wire, interface};
use tokio::time::timeout;

use crate::cluster_facts::NodeFacts;
use crate::members::LocalView;
use crate::node::{Node, Problem, ProblemKind};

/// The name of the actor on each member.
pub const ACTOR: &str = FACTS_ACTOR;
/// Maximum number of problems of a node, and of bytes in the text of each.
const PROBLEMS_MAX: usize = 64;
const TEXT_BYTES_MAX: usize = 1_000;
/// Maximum number of replicated things of a node.
const SETS_MAX: usize = 100_000;

/// Asks for the [`NodeFacts`] in JSON. A node that is shutting down gives `None`.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<String>")]
#[wire(id = "synod.facts.Ask")]
pub struct AskFacts {
    /// How long the services may take.
    pub limit_ms: u16,
}

interface!(pub FactsApi = "synod.facts" { AskFacts });

#[derive(Remote)]
#[remote(FactsApi, ActorSchemaApi)]
struct FactServer(Arc<LocalView>);

pub(crate) async fn serve_facts(node: &Node, local: Arc<LocalView>) -> Result<(), SpawnError> {
    node.spawn(ACTOR, move || FactServer(local.clone())).await.map(drop)
}

pub fn wall_ms(node: &Node) -> i64 {
    node.env().clock.wall().as_millis() as i64
}

impl Actor for FactServer {
    type Context = Context<Self>;
}

impl Handler<AskActorSchemas> for FactServer {
    type Result = Option<String>;

    fn handle(&mut self, ask: AskActorSchemas, _: &mut Context<Self>) -> Option<String> {
        ask.answer(&self.0.system)
    }
}

impl Handler<AskFacts> for FactServer {
    type Result = ResponseFuture<Option<String>>;

    fn handle(&mut self, AskFacts { limit_ms }: AskFacts, _: &mut Context<Self>) -> Self::Result {
        let (local, limit) = (self.0.clone(), Duration::from_millis(limit_ms.into()));
        Box::pin(async move {
            let node = Node::around(&local.system).filter(|node| !node.is_stopping())?;
            serde_json::to_string(&collect(&node, &local, limit).await).ok()
        })
    }
}

async fn collect(node: &Node, local: &LocalView, limit: Duration) -> NodeFacts {
    let (received_ms, services) = (wall_ms(node), node.services());
    let reports = join_all(services.iter().map(|service| timeout(limit, service.facts())));
    let queues = timeout(limit, node.queues_with_backlog());
    let (reports, queues, mut problems) = join3(reports, queues, node.problems_within(limit)).await;
    let is_late = reports.iter().any(Result::is_err) || queues.is_err();
    let mut unreplicated = queues.unwrap_or_default();
    unreplicated.extend(services.iter().flat_map(|service| service.unreplicated_data()));
    unreplicated.truncate(PROBLEMS_MAX);
    let mut sets: Vec<_> = reports.into_iter().flatten().flatten().collect();
    if is_late || sets.len() > SETS_MAX {
        sets.truncate(SETS_MAX);
        problems.push(Problem::late_report());
    }
    let failing = local.system.core.outcomes.complaints().into_iter();
    problems.extend(failing.map(|text| Problem::new("requests", text).of_kind(ProblemKind::FailingRequests)));
    // The first of each kind stays, because kinds decide whether copies count.
    let mut kinds = Vec::new();
    problems.retain(|problem| {
        let stays = kinds.len() < PROBLEMS_MAX || !kinds.contains(&problem.kind);
        kinds.extend(stays.then_some(problem.kind));
        stays
    });
    for Problem { text, .. } in problems.iter_mut().filter(|it| it.text.len() > TEXT_BYTES_MAX) {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX - '…'.len_utf8()));
        text.push('…');
    }
    // The probes notice a restarted member later than the links do.
    let suspects = local.unreachable().remove(node.name()).unwrap_or_default();
    let unlinked = suspects.iter().filter(|name| local.system.core.links.member(name.as_str()).is_none());
    let unreachable = unlinked.map(ToString::to_string).collect();
    NodeFacts {
        sets,
        unreplicated,
        problems,
        load: node.recent_load().of_busy_shards(),
        unreachable,
        linked: Some(local.system.members().iter().map(ToString::to_string).collect()),
        broken_links: local.broken_links().iter().map(ToString::to_string).collect(),
        is_fenced: local.exclusion().is_some(),
        start_obstacle: services.iter().find_map(|service| service.start_obstacle()),
        wall_ms: (received_ms, wall_ms(node)),
        delays: local.node_delays(),
        lasting_delays: local.lasting_delays(),
        led_groups: node.replicas().led().len(),
    }
}
