//! Collects every member's list of links, through other members where this node has no link.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod::actix::{Actor, Context, Handler, Message, ResponseFuture};
use synod::actor::SpawnError;
use synod::error::Cause;
use synod::protocols::small_code::CollectMap;
use synod::services::members::Cluster;
use synod::{Node, Remote, Wire, interface};
use tokio::time::Instant;

/// The name of the actor on every node.
const ACTOR: &str = "synod/topology";
/// How long the linked members may take to answer. The others have as long again.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time for which a node keeps a warning.
const WARNING_MAX: Duration = Duration::from_secs(600);

/// The members that one node dials or is linked to, with the round-trip time in microseconds of each link that is up.
pub(super) type LinkList = BTreeMap<String, Option<u64>>;

/// The answers of the members.
pub(super) struct Survey {
    pub(super) observer: String,
    pub(super) members: BTreeSet<String>,
    pub(super) answers: BTreeMap<String, LinkAnswer>,
}

pub(super) struct LinkAnswer {
    /// The nodes through which the question went, the answering one last.
    pub(super) path: Vec<String>,
    pub(super) links: LinkList,
}

/// Articulation points that an earlier survey found. The next one tells them to all members.
#[derive(Clone, Default, Serialize, Deserialize, Wire)]
pub(super) struct SplitWarning {
    pub(super) points: Vec<String>,
    pub(super) lasts: Duration,
}

/// The articulation points that this node was told of, each with the end of its warning. Clones are the same.
#[derive(Clone, Default)]
pub(super) struct SplitWarnings(Arc<Mutex<BTreeMap<String, Instant>>>);

impl SplitWarnings {
    pub(super) fn points(&self) -> Vec<String> {
        let (mut points, now) = (self.0.lock(), Instant::now());
        points.retain(|_, until| *until > now);
        points.keys().cloned().collect()
    }

    fn add(&self, warning: SplitWarning, members: &BTreeSet<String>) {
        let until = Instant::now() + warning.lasts.min(WARNING_MAX);
        for point in warning.points.into_iter().filter(|point| members.contains(point)) {
            self.0.lock().entry(point).and_modify(|end| *end = until.max(*end)).or_insert(until);
        }
    }
}

impl Survey {
    /// Asks all members. It takes at most twice [`TIMEOUT`].
    pub(super) async fn take(node: &Node, warning: SplitWarning) -> Self {
        let question = AskLinks { onward: Vec::new(), time_left: TIMEOUT, warning };
        let direct = node.broadcast::<TopologyApi, _>(ACTOR, question.clone(), TIMEOUT).await;
        let members = direct.keys().cloned().collect();
        let mut survey = Self { observer: node.name().to_string(), members, answers: BTreeMap::new() };
        let mut unlinked = BTreeSet::new();
        for (name, answer) in direct {
            match answer {
                Ok(Some(links)) => {
                    survey.answers.insert(name.clone(), LinkAnswer { path: vec![name], links });
                }
                Err(error) if error.cause == Cause::Unreachable => {
                    unlinked.insert(name);
                }
                // An older or busy node would not answer another one either.
                Ok(None) | Err(_) => {}
            }
        }
        survey.relay(node, unlinked, &question).await;
        survey
    }

    /// Asks each of `unlinked` once, through a node that has a link to it. Each round reaches one link further.
    async fn relay(&mut self, node: &Node, mut unlinked: BTreeSet<String>, question: &AskLinks) {
        let until = Instant::now() + TIMEOUT;
        while Instant::now() < until {
            let mut asks = Vec::new();
            for name in std::mem::take(&mut unlinked) {
                let Some(path) = self.path_to(&name) else {
                    unlinked.insert(name);
                    continue;
                };
                let time_left = until.saturating_duration_since(Instant::now());
                let question = AskLinks { onward: path.clone(), time_left, ..question.clone() };
                asks.push(async move {
                    let links = forward(node, question).await?;
                    Some((name, LinkAnswer { path, links }))
                });
            }
            if asks.is_empty() {
                return;
            }
            self.answers.extend(join_all(asks).await.into_iter().flatten());
        }
    }

    fn path_to(&self, name: &str) -> Option<Vec<String>> {
        let linked = self.answers.values().filter(|answer| matches!(answer.links.get(name), Some(Some(_))));
        let mut path = linked.min_by_key(|answer| answer.path.len())?.path.clone();
        path.push(name.to_owned());
        Some(path)
    }
}

#[derive(Clone, Serialize, Deserialize, Wire)]
#[wire(id = "synod.topology.AskLinks")]
struct AskLinks {
    /// The nodes that the question has yet to pass. The last one answers.
    onward: Vec<String>,
    time_left: Duration,
    warning: SplitWarning,
}

impl Message for AskLinks {
    type Result = Option<LinkList>;
}

interface!(
    // A node that was declared down may still have links.
    #[in_quarantine]
    TopologyApi = "synod.topology" { AskLinks }
);

/// Answers and forwards the questions of surveys.
#[derive(Remote)]
#[remote(TopologyApi)]
struct TopologyServer {
    cluster: Cluster,
    warnings: SplitWarnings,
}

impl Actor for TopologyServer {
    type Context = Context<Self>;
}

impl Handler<AskLinks> for TopologyServer {
    type Result = ResponseFuture<Option<LinkList>>;

    fn handle(&mut self, question: AskLinks, _: &mut Context<Self>) -> Self::Result {
        let (node, warnings) = (self.cluster.node(), self.warnings.clone());
        Box::pin(async move {
            let node = node?;
            if !question.onward.is_empty() {
                return forward(&node, question).await;
            }
            if !question.warning.points.is_empty() {
                warnings.add(question.warning, &node.member_names());
            }
            let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
            let links = node.system().round_trips().into_iter();
            Some(links.map(|(peer, time)| (peer.to_string(), time.map(micros))).collect_map())
        })
    }
}

/// Lets other nodes ask for this one's links.
pub(super) async fn serve(node: &Node, cluster: Cluster) -> Result<SplitWarnings, SpawnError> {
    let warnings = SplitWarnings::default();
    let told = warnings.clone();
    node.spawn(ACTOR, move || TopologyServer { cluster: cluster.clone(), warnings: told.clone() }).await?;
    Ok(warnings)
}

/// Sends a question to the next node of its path, which is not empty.
async fn forward(node: &Node, mut question: AskLinks) -> Option<LinkList> {
    let (next, time_left) = (question.onward.remove(0), question.time_left.min(TIMEOUT));
    node.ask_member::<TopologyApi, _>(&next, ACTOR, question, time_left).await.ok()?
}
