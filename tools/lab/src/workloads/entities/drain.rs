//! Keeps shards moving during a run with entities: drains one node after the other, and takes each back.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use synod::services::entities::ShardPlan;
use ureq::http::Method;

use crate::client::{Endpoint, Path, Request, attempt, local_agent};

/// Minimum number of nodes. Three replicas have to stay, as faults damage disks.
pub(super) const NODES_MIN: u16 = 4;
/// How long a node stays drained, and how long at most until the first shard has moved.
const TURN: Duration = Duration::from_secs(4);
const FIRST_TURN: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// Drains until it is told to stop. Counts in `moves` the replicas that have left a drained node.
pub(super) fn drain_in_turn(names: &[String], endpoints: &[Endpoint], moves: &AtomicU64, stop: &AtomicBool) {
    let agent = local_agent(Duration::from_secs(1));
    let ask = |request: Request| {
        let mut answers = endpoints.iter().filter_map(|node| attempt(&agent, node, &request, &[]).ok());
        serde_json::from_slice::<ShardPlan>(&answers.find(|answer| answer.status == 200)?.body).ok()
    };
    let goes_on = || !stop.load(Ordering::Relaxed);
    for name in names.iter().cycle().take_while(|_| goes_on()) {
        let change = |method| ask(Request::change(method, Path::of_drained(name), Vec::new()));
        let keeps = |plan: ShardPlan| Some(plan.nodes.iter().find(|node| node.name == *name)?.keeps as u64);
        let (mut kept, begun) = (change(Method::PUT).and_then(keeps), Instant::now());
        let turn = || if moves.load(Ordering::Relaxed) == 0 { FIRST_TURN } else { TURN };
        while let Some(before) = kept.filter(|_| goes_on() && begun.elapsed() < turn()) {
            thread::sleep(POLL_INTERVAL);
            let now =
                ask(Request::read(Path::new("/shards/plan"))).and_then(keeps).unwrap_or(before).min(before);
            moves.fetch_add(before - now, Ordering::Relaxed);
            kept = Some(now);
        }
        while change(Method::DELETE).is_none() && goes_on() {
            thread::sleep(POLL_INTERVAL);
        }
    }
}
