//! One long poll for each thread of a host that has watches of this node. It carries only the questions that have changed.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::features::live::questions::{LiveQuestions, PolledQueue};
use crate::messages::live::{BATCH_MAX, POLL_WAIT, PollWatches, WatchQueue};
use crate::routing::handle::Entities;
use crate::routing::locator::RegionRef;

/// How long a host may be silent before all its questions are asked again.
const TIMEOUT: Duration = POLL_WAIT.saturating_add(Duration::from_millis(1_500));
/// Keeps questions from asking without a pause if a host answers them and fails its polls.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// The queue that an answer has named. Starts its poll if there is none.
pub(super) fn polled_queue(
    all: &Arc<LiveQuestions>,
    pool: Arc<Entities>,
    named: WatchQueue,
) -> Arc<PolledQueue> {
    let (name, shard) = ((named.host, named.id), named.shard);
    let mut polled = all.polled.lock();
    if let Some(queue) = polled.get(&name) {
        return queue.clone();
    }
    let queue = polled.entry(name.clone(), Arc::default).clone();
    drop(polled);
    let (all, own) = (all.clone(), queue.clone());
    pool.system().core.clone().run(shard as usize, async move {
        let region = RegionRef::on(pool.system(), &pool.placements().pool, &name.0, shard).await;
        if poll(&all, &own, &name, region).await.is_none() {
            all.polled.lock().remove(&name);
            sleep(FAILURE_PAUSE).await;
            own.lost.set(()).expect("only this task sets it");
        }
    });
    queue
}

/// Polls until no question holds the queue. `None` after a failure.
async fn poll(
    all: &LiveQuestions,
    queue: &Arc<PolledQueue>,
    name: &(String, u64),
    region: Option<RegionRef>,
) -> Option<()> {
    let (region, mut position) = (region?, 0);
    while let Some(dropped) = next_dropped(all, queue, name) {
        let poll = PollWatches { process: all.process, queue: name.1, position, dropped };
        let ask = match &region {
            RegionRef::Member(region) => region.ask(poll),
            RegionRef::Client(region) => region.ask(poll),
        };
        let fired = ask.deadline(TIMEOUT).await.ok()??;
        all.invalidate(&fired.questions);
        position = fired.position;
    }
    Some(())
}

/// The dropped questions for the next poll. `None` if no poll is needed, and the queue is forgotten.
fn next_dropped(all: &LiveQuestions, queue: &Arc<PolledQueue>, name: &(String, u64)) -> Option<Vec<u64>> {
    let (mut polled, mut dropped) = (all.polled.lock(), queue.dropped.lock());
    // The table and this task hold it too.
    if dropped.is_empty() && Arc::strong_count(queue) == 2 {
        polled.remove(name);
        return None;
    }
    let kept = dropped.len().saturating_sub(BATCH_MAX);
    Some(dropped.split_off(kept))
}
