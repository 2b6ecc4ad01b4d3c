//! Asks all members for their facts. It needs no majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_cluster::cluster_facts::{ClusterFacts, Contact, NodeFacts, SurveyedNode};
use synod_cluster::members::facts_server::{ACTOR, AskFacts, FactsApi, wall_ms};
use synod_cluster::members::{ClusterStatus, MemberState};
use synod_cluster::node::{CopySet, Node, Service};
use synod_entities::{placed_shards, planned_shards};
use synod_macros::boxed;
use synod_protocols::small_code::CollectMap;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use synod_wire::error::{AskError, Cause};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::health::judgement::{Verdict, judge};

/// How long a member may take to answer. Its services get three quarters of that.
const TIMEOUT: Duration = Duration::from_millis(2_800);
/// The same for pages and scrapes.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long those use a verdict again: at least so long, and so long for each member.
const REUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(20));

/// The last verdict for pages and scrapes, and when it expires.
pub(super) struct RecentVerdict {
    pub(super) system: ActorSystem,
    pub(super) last: Mutex<Option<(Instant, Arc<Verdict>)>>,
}

impl Service for RecentVerdict {}

/// Asks all members for their facts now, and judges them.
#[boxed]
pub(crate) async fn verdict(node: &Node) -> Verdict {
    verdict_within(node, TIMEOUT).await
}

/// The same for a caller that may have less time.
#[boxed]
pub async fn verdict_within(node: &Node, limit: Duration) -> Verdict {
    let (start, limit) = (Instant::now(), limit.min(TIMEOUT));
    let mut facts = survey(node, limit).await;
    if facts.listed.iter().any(|set| set.pool.is_some()) {
        // A silent member uses up the limit.
        let left = (limit + limit / 16).saturating_sub(start.elapsed());
        facts.planned = planned_shards(node, left).await;
    }
    if let Ok(cluster) = node.cluster() {
        facts.planned.push(listed_first_map(&cluster.known_status()));
    }
    judge(&facts)
}

/// A verdict that callers share, within a second. Do not stop nodes by it.
#[boxed]
pub async fn recent_verdict(node: &Node) -> Arc<Verdict> {
    let recent = node.service::<RecentVerdict>().expect("every node starts with this service");
    let mut recent = recent.last.lock().await;
    if let Some((_, verdict)) = recent.as_ref().filter(|(expiry, _)| Instant::now() < *expiry) {
        return verdict.clone();
    }
    let facts = survey(node, SHORT_TIMEOUT).await;
    let expiry = Instant::now() + REUSE.0.max(REUSE.1 * facts.nodes.len() as u32);
    recent.insert((expiry, Arc::new(judge(&facts)))).1.clone()
}

async fn survey(node: &Node, limit: Duration) -> ClusterFacts {
    let status = node.cluster().map(|cluster| cluster.known_status()).unwrap_or_default();
    let asked = join_all(nodes_to_ask(node, &status).into_iter().map(|member| ask(node, member, limit)));
    let (mut nodes, shards) = join(asked, placed_shards(node, limit)).await;
    let names =
        status.view.members.keys().map(|name| (node_id(name).to_string(), name.to_string())).collect_map();
    nodes.iter_mut().flat_map(|it| &mut it.facts.sets).for_each(|set| resolve_numbers(set, &names));
    let first_map = listed_first_map(&status);
    let lacks_placements = shards.is_none();
    let listed = shards.into_iter().flatten().chain([first_map]).collect();
    let fenced = node.cluster().map(|cluster| cluster.fenced()).unwrap_or_default();
    let fenced = fenced.iter().map(ToString::to_string).collect();
    let is_unfounded = status.view.number == 0
        && node.system().core.greetings.with(|it| it.may_hold_back() && it.origin().identity.is_none());
    ClusterFacts { nodes, listed, planned: Vec::new(), lacks_placements, fenced, is_unfounded }
}

fn listed_first_map(status: &ClusterStatus) -> CopySet {
    let mut first_map = CopySet::of_first_map();
    if !status.voters.is_empty() {
        first_map
            .add_majority(status.voters.iter().chain(&status.witnesses).map(ToString::to_string).collect());
    }
    first_map
}

/// The members, and the linked nodes that the view does not list yet. Each is silent until it answers.
fn nodes_to_ask(node: &Node, status: &ClusterStatus) -> Vec<SurveyedNode> {
    let mut members = node.member_names();
    let unlisted =
        status.voters.iter().chain(&status.witnesses).filter(|it| !status.view.members.contains_key(*it));
    members.extend(unlisted.map(ToString::to_string));
    let mut names = members.clone();
    names.extend(node.system().members().iter().map(ToString::to_string));
    let describe = |name: String| {
        let member = PeerName::new(&name).and_then(|name| status.view.members.get(&name));
        let is_down = member.is_some_and(|it| it.state == MemberState::Down);
        SurveyedNode {
            is_outsider: !members.contains(&name),
            is_listed_down: is_down,
            version: member.map(|it| it.version.clone()).unwrap_or_default(),
            contact: if is_down { Contact::Down } else { Contact::NoAnswer },
            name,
            ..SurveyedNode::default()
        }
    };
    names.into_iter().map(describe).collect()
}

async fn ask(node: &Node, mut member: SurveyedNode, limit: Duration) -> SurveyedNode {
    let (question, asked_ms) = (AskFacts { limit_ms: (limit.as_millis() * 3 / 4) as u16 }, wall_ms(node));
    match node.ask_member::<FactsApi, _>(&member.name, ACTOR, question, limit).await {
        Ok(Some(text)) => {
            let now_ms = wall_ms(node);
            let Ok(facts) = serde_json::from_str::<NodeFacts>(&text) else {
                return SurveyedNode { contact: Contact::Unsupported, ..member };
            };
            let (received_ms, answered_ms) = facts.wall_ms;
            member.clock_ms =
                Some((answered_ms.saturating_sub(now_ms), received_ms.saturating_sub(asked_ms)));
            (member.contact, member.facts) = (Contact::Answered, facts);
        }
        // One that is down and has a link has not entered the cluster again.
        Err(AskError { cause: Cause::NoSuchActor | Cause::Unsupported, .. })
            if member.contact != Contact::Down =>
        {
            member.contact = Contact::Unsupported;
        }
        Ok(None) | Err(_) => {}
    }
    member
}

/// A node reports a member by its number if it has had no link to it since its start.
fn resolve_numbers(set: &mut CopySet, names: &BTreeMap<String, String>) {
    let name = |member: &String| names.get(member).unwrap_or(member).clone();
    set.quorums =
        set.quorums.iter().map(|(members, needed)| (members.iter().map(name).collect(), *needed)).collect();
    set.others = set.others.iter().map(|(member, state)| (name(member), *state)).collect_map();
}
