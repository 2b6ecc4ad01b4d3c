//! Keeps shards moving during a run with entities: drains one node after the other, and takes each back.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use synod_gateway::Shards;
use ureq::http::Method;

use crate::client::{Endpoint, Path, Request, attempt, local_agent};

/// How long a node stays drained.
const TURN: Duration = Duration::from_secs(4);

/// Drains until it is told to stop. Gives how many moves of shards have begun.
pub(super) fn drain_in_turn(names: &[String], endpoints: &[Endpoint], stop: &AtomicBool) -> u64 {
    let agent = local_agent(Duration::from_secs(1));
    let ask = |request: Request| {
        let mut answers = endpoints.iter().filter_map(|node| attempt(&agent, node, &request, &[]).ok());
        answers.find(|answer| answer.status == 200)
    };
    let goes_on = || !stop.load(Ordering::Relaxed);
    // Three replicas have to stay, as faults damage disks.
    for name in names.iter().cycle().take_while(|_| names.len() > 3 && goes_on()) {
        let change = |method| ask(Request::change(method, Path::of_drained(name), Vec::new()));
        change(Method::PUT);
        thread::sleep(TURN);
        while change(Method::DELETE).is_none() && goes_on() {
            thread::sleep(TURN / 10);
        }
    }
    let shards = ask(Request::read(Path::new("/shards")));
    let shards = shards.and_then(|answer| serde_json::from_slice::<Shards>(&answer.body).ok());
    shards.iter().flat_map(|shards| &shards.shards).map(|shard| shard.moves).sum()
}
