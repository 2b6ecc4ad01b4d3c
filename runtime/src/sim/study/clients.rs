//! The clients of a study.
//!
//! Each client writes fresh keys, counts in a key of its own, adds to a counter that all share, and reads what others count.

use std::time::Duration;

use bytes::Bytes;
use synod_cluster::kv::{Call, Consistency, Expect, Kv, Put, PutOutcome};
use synod_protocols::Outcome;
use synod_protocols::prng::Prng;
use tokio::time::{Instant, sleep};

use crate::sim::study::cluster::StudyCluster;
use crate::sim::study::history::{SHARED, number};

/// One client's life.
pub(crate) async fn client(cluster: StudyCluster, number: usize, duration: Duration) -> Result<(), String> {
    let mut rng = Prng::fork(cluster.simulation.seed(), 0xC0 + number as u64);
    let until = Instant::now() + duration;
    let mut step = 0_u64;
    let mut own = format!("count/{number}/0");
    while Instant::now() < until {
        sleep(rng.duration(Duration::from_millis(1), Duration::from_millis(60))).await;
        let Some(kv) = handle(&cluster, &mut rng) else { continue };
        step += 1;
        match rng.below(4) {
            0 => write(&cluster, &kv, format!("{number}/{step}"), &mut rng).await,
            1 => {
                if count(&cluster, &kv, &own, step).await == Some(Outcome::Unknown) {
                    own = format!("count/{number}/{step}");
                }
            }
            2 => add(&cluster, &kv).await,
            _ => read(&cluster, &kv, &mut rng).await?,
        }
        let told = {
            let history = cluster.history.borrow();
            format!("{number} {step} {} {} {}", history.ok, history.refused, history.unknown)
        };
        cluster.simulation.trace().record("client", &told);
    }
    Ok(())
}

fn handle(cluster: &StudyCluster, rng: &mut Prng) -> Option<Kv> {
    let handles = cluster.handles.borrow();
    let handles: Vec<&Kv> = handles.values().collect();
    rng.pick(&handles).map(|kv| (*kv).clone())
}

fn call() -> Call {
    Call { deadline: Duration::from_secs(2), ..Call::default() }
}

fn put(key: &str, value: Bytes, expect: Expect) -> Put {
    Put { expect, ..Put::new(key, value) }
}

/// Writes a key that nobody else writes.
async fn write(cluster: &StudyCluster, kv: &Kv, key: String, rng: &mut Prng) {
    let value = Bytes::from(vec![b'v'; rng.below(2_000) as usize]);
    let result = kv.put(put(&key, value.clone(), Expect::Any), call()).await;
    let mut history = cluster.history.borrow_mut();
    match (history.settle(&result), result) {
        (None, Ok(PutOutcome::Created { .. })) => {
            history.written.insert(key, value);
        }
        (Some(Outcome::NotExecuted), _) => {
            history.absent.insert(key);
        }
        (Some(Outcome::Unknown), _) => {
            history.doubtful.insert(key);
        }
        (None, told) => {
            history.complain(format!("a fresh key {key} was written, and the answer is {told:?}"))
        }
    }
}

/// Writes a growing number to the client's own key. A write of which nobody knows may take effect at any later time, over
/// later ones too: the client leaves such a key, and nothing more is expected of it.
async fn count(cluster: &StudyCluster, kv: &Kv, key: &str, step: u64) -> Option<Outcome> {
    let result = kv.put(put(key, Bytes::from(step.to_string()), Expect::Any), call()).await;
    let mut history = cluster.history.borrow_mut();
    let failed = history.settle(&result);
    match failed {
        None => drop(history.counts.insert(key.to_owned(), step)),
        Some(Outcome::Unknown) => drop(history.counts.remove(key)),
        Some(Outcome::NotExecuted) => {}
    }
    failed
}

/// Adds one to the shared counter by compare-and-set; a conflict is no addition.
async fn add(cluster: &StudyCluster, kv: &Kv) {
    let read = kv.get(SHARED, Consistency::Linearizable).await;
    let present = match read {
        Ok(read) => read.value,
        Err(_) => return,
    };
    let (expect, value) = match present {
        None => (Expect::Absent, 0),
        Some(present) => (Expect::Index(present.index), number(&present.value)),
    };
    let result = kv.put(put(SHARED, Bytes::from((value + 1).to_string()), expect), call()).await;
    let mut history = cluster.history.borrow_mut();
    match (history.settle(&result), result) {
        (None, Ok(PutOutcome::Conflict { .. })) | (Some(Outcome::NotExecuted), _) => {}
        (None, _) => history.added.0 += 1,
        (Some(Outcome::Unknown), _) => history.added.1 += 1,
    }
}

/// Reads what a client counts: never less than was acknowledged before the read began.
async fn read(cluster: &StudyCluster, kv: &Kv, rng: &mut Prng) -> Result<(), String> {
    let known: Vec<(String, u64)> =
        cluster.history.borrow().counts.iter().map(|(key, count)| (key.clone(), *count)).collect();
    let Some((key, acknowledged)) = rng.pick(&known).cloned() else { return Ok(()) };
    let result = kv.get(&key, Consistency::Linearizable).await;
    cluster.history.borrow_mut().settle(&result);
    let Ok(read) = result else { return Ok(()) };
    let seen = read.value.map_or(0, |value| number(&value.value));
    // The write that made the key doubtful may have come in between, and is later than what was acknowledged.
    if seen < acknowledged {
        return Err(format!("a read of {key} saw {seen} after {acknowledged} had been acknowledged"));
    }
    Ok(())
}
