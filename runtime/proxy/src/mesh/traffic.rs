//! The calls that sidecars have reported in the last minute. Each node keeps its own reports in memory, and a reader adds them up.

use std::array::from_fn;
use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod::actix::{Actor, Context, Handler, Message};
use synod::node::Service;
use synod::{Node, Remote, Wire, interface};
use synod_http::HttpResult;
use tokio::time::Instant;

use crate::document::mesh_names::check_caller_name;
use crate::mesh::messages::CallCounts;

pub(super) const WINDOW: Duration = Duration::from_secs(60);
const SLOT: Duration = Duration::from_secs(5);
/// Maximum number of pairs of services in one slot, and in one answer.
const PAIRS_MAX: usize = 4_000;
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The sums of each slot, by its beginning. Clones are the same.
#[derive(Clone, Default, Remote)]
#[remote(TrafficApi)]
pub(super) struct TrafficLog(Arc<Mutex<VecDeque<(Instant, CallSums)>>>);

#[derive(Default)]
struct CallSums(BTreeMap<(String, String), [u64; 3]>);

#[derive(Clone, Serialize, Deserialize, Wire)]
#[wire(id = "synod.mesh.AskTraffic")]
struct AskTraffic;

interface!(TrafficApi = "synod.mesh" { AskTraffic });

/// The sums of all members that answer.
pub(super) async fn survey(node: &Node) -> HttpResult<Vec<CallCounts>> {
    let ask = async |member: String| {
        let log = node.system().named_on::<TrafficApi>(&member, &name_on(&member));
        log.ask(AskTraffic).deadline(ASK_TIMEOUT).await.unwrap_or_default()
    };
    let questions: Vec<_> = node.cluster()?.view().present().map(|(name, _)| ask(name.to_string())).collect();
    Ok(sum(join_all(questions).await.into_iter().flatten()))
}

impl TrafficLog {
    pub(super) async fn start(node: &Node) -> Result<(), Box<dyn Error>> {
        let log = Self::default();
        node.add_service(Arc::new(log.clone()));
        node.spawn(name_on(node.name().as_str()), move || log.clone()).await?;
        Ok(())
    }

    /// A service can report only on calls in which it takes part.
    pub(super) fn record(&self, reporter: &str, calls: Vec<CallCounts>) {
        let (mut slots, now) = (self.0.lock(), Instant::now());
        slots.retain(|(begun, _)| now - *begun < WINDOW);
        let open = slots.pop_back_if(|(begun, _)| now - *begun < SLOT);
        let (begun, mut sums) = open.unwrap_or_else(|| (now, CallSums::default()));
        let is_valid = |it: &CallCounts| {
            (it.from == reporter || it.to == reporter)
                && check_caller_name(&it.from).and(check_caller_name(&it.to)).is_ok()
        };
        calls.into_iter().filter(is_valid).for_each(|it| sums.add(it));
        slots.push_back((begun, sums));
    }
}

impl CallSums {
    fn add(&mut self, calls: CallCounts) {
        let (counts, pair) = (calls.counts(), (calls.from, calls.to));
        if self.0.len() < PAIRS_MAX || self.0.contains_key(&pair) {
            let sums = self.0.entry(pair).or_default();
            *sums = from_fn(|kind| sums[kind].saturating_add(counts[kind]));
        }
    }

    fn rows(&self) -> impl Iterator<Item = CallCounts> {
        self.0.iter().map(|((from, to), sums)| CallCounts::new(from.clone(), to.clone(), *sums))
    }
}

fn sum(calls: impl Iterator<Item = CallCounts>) -> Vec<CallCounts> {
    let mut sums = CallSums::default();
    calls.for_each(|it| sums.add(it));
    sums.rows().collect()
}

fn name_on(node: &str) -> String {
    format!("synod/mesh/{node}")
}

impl Service for TrafficLog {}

impl Message for AskTraffic {
    type Result = Vec<CallCounts>;
}

impl Actor for TrafficLog {
    type Context = Context<Self>;
}

impl Handler<AskTraffic> for TrafficLog {
    type Result = Vec<CallCounts>;

    fn handle(&mut self, _: AskTraffic, _: &mut Context<Self>) -> Self::Result {
        sum(self
            .0
            .lock()
            .iter()
            .filter(|(begun, _)| begun.elapsed() < WINDOW)
            .flat_map(|(_, sums)| sums.rows()))
    }
}
