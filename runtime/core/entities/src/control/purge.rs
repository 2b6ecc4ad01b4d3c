//! Rewrites a host's files without erased data: the snapshots of its shards, its log, and the pages in its keyed store.
//!
//! It covers all shards, because the log of one has the messages that it sent to the entities of others.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use synod_actors::boxed_join::join_all;
use synod_cluster::replicated::Replicated;
use synod_protocols::raft::Raft;
use synod_protocols::{LogIndex, Protocol};
use synod_storage::{RecoveredLog, Store};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::control::local_replicas::LocalReplicas;
use crate::control::run_merges::RunMerges;
use crate::control::table_upkeep::TableUpkeep;
use crate::persistence::feed_segments::{FEEDS, split_segment};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::record::EntityRecord;
use crate::persistence::tombstones::SegmentErasures;

/// Outboxes drop delivered messages within this time, and followers get the entries that a snapshot covers.
const SETTLING: Duration = Duration::from_secs(2);
/// How long a replica may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a step may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum number of damaged files that a failure names.
const NAMED_MAX: usize = 16;
const STOPPED: &str = "the node shuts down";

/// Purges all that it can, and gives the first failure. `copies` are the copies of records that earlier purges have waited for in vain.
pub(super) async fn purge(pools: &[Arc<LocalReplicas>], copies: &mut Vec<Weak<()>>) -> Result<(), String> {
    let first = pools.first().ok_or(STOPPED)?;
    let drivers = first.node.drivers().ok_or(STOPPED)?;
    let (store, mut failures) = (drivers.store(), Vec::new());
    let upkeep = first.node.service::<TableUpkeep>().ok_or(STOPPED)?;
    let _awaited = upkeep.awaited.clone();
    sleep(SETTLING).await;
    for pool in pools {
        let failed = purge_shards(pool, store, &upkeep.runs, copies).await;
        failures.extend(failed.first().map(|reason| pool.host.placements.pool.label(reason)));
    }
    upkeep.runs.settle().await;
    let until = Instant::now() + STALL_TIMEOUT;
    while !copies.is_empty() && Instant::now() < until {
        sleep(POLL_INTERVAL).await;
        copies.retain(|copy| copy.strong_count() > 0);
    }
    failures.extend(copies.first().map(|_| "an earlier backup is still being read".to_owned()));
    first.host.pages.sweep();
    let (log, keys) = (store.log(), first.node.keys().await.map_err(|error| error.to_string())?);
    if !reaches(log.retire_segments().await, &|| log.oldest_segment().boxed()).await {
        failures.push("the log cannot be rewritten: the disk is full or fails".to_owned());
    }
    if !reaches(keys.retire_segments().await, &|| keys.oldest_segment().boxed()).await {
        failures.push("the keyed store cannot be rewritten: the disk is full or fails".to_owned());
    }
    // This failure comes last, because a damaged file may be the best copy of a shard that does not run.
    match drivers.damaged_files().await.ok_or(STOPPED)? {
        Ok(paths) if paths.is_empty() => {}
        Ok(paths) => failures.push(damaged_files_failure(&paths)),
        Err(error) => failures.push(format!("the data directory cannot be listed: {error}")),
    }
    failures.into_iter().next().map_or(Ok(()), Err)
}

fn damaged_files_failure(paths: &[PathBuf]) -> String {
    let mut names: Vec<String> = paths.iter().take(NAMED_MAX).map(|it| it.display().to_string()).collect();
    if paths.len() > NAMED_MAX {
        names.push(format!("and {} more", paths.len() - NAMED_MAX));
    }
    let names = names.join(", ");
    format!("a purge cannot rewrite damaged files, so delete these once their repair is done: {names}")
}

/// Replaces the log and the runs of each shard by a whole snapshot. Gives the failures.
async fn purge_shards(
    replicas: &Arc<LocalReplicas>,
    store: &Store,
    runs: &RunMerges,
    copies: &mut Vec<Weak<()>>,
) -> Vec<String> {
    let (journals, host) = (replicas.journals(), &replicas.host);
    let machine_of = |shard| MachineId::of(Raft::NAME, &host.placements.pool.group(shard));
    let (mut failures, mut snapshots) = (Vec::new(), Vec::new());
    for shard in 0..host.placements.shards() {
        let machine = machine_of(shard);
        store.snapshots().drop_left(machine);
        if journals.iter().all(|(running, _)| *running != shard)
            && (store.snapshots().has_files(machine)
                || extent(store, machine).await.is_none_or(|log| log.last > log.compacted))
        {
            failures.push(format!("shard {shard} is on the disk, but does not run"));
        }
    }
    let reads: Vec<_> = journals.iter().map(|(_, it)| it.query_here((), CATCH_UP_TIMEOUT).boxed()).collect();
    let reads = join_all(reads).await;
    for ((shard, journal), read) in journals.iter().zip(reads) {
        match snapshot(&host.pages, journal).await {
            Ok(index) => {
                snapshots.push((*shard, journal, index));
                if !read.is_ok_and(|((), committed)| index >= committed) {
                    failures.push(format!("shard {shard} has no majority, or this replica is behind"));
                }
            }
            Err(reason) => failures.push(format!("shard {shard} has no new snapshot: {reason}")),
        }
        if let Err(fault) = runs.merge_all(&(replicas.clone(), *shard, journal.clone())).await {
            failures.push(format!("the runs of shard {shard} were not merged: {fault}"));
        }
        copies.push(journal.inspect(Journal::copies_so_far));
    }
    sleep(SETTLING).await;
    join_all(snapshots.iter().map(|(_, journal, index)| journal.replica().purge_log(*index))).await;
    for (shard, _, index) in snapshots {
        let machine = machine_of(shard);
        // A shard that has moved away meanwhile has no log.
        let compacted =
            move |log: RecoveredLog| if log.last == LogIndex::ZERO { index.0 } else { log.compacted.0 };
        if !reaches(Some(index.0), &|| extent(store, machine).map(move |log| log.map(compacted)).boxed())
            .await
        {
            failures.push(format!("the log of shard {shard} was not compacted"));
        }
    }
    for shard in (0..host.placements.shards()).filter(|it| store.snapshots().has_stale_index(machine_of(*it)))
    {
        failures.push(format!(
            "an old index of shard {shard}, or a run, cannot be removed: check the disk, and restart"
        ));
    }
    if store.restored().count(&host.placements.pool.backup_part()) > 0 {
        failures.push("the files of a restored backup are still in use".to_owned());
    }
    failures
}

/// Clears erased entries in the feeds, which drops their pages, and writes a snapshot.
async fn snapshot(pages: &Pages, journal: &Replicated<Journal>) -> Result<LogIndex, String> {
    let names: Vec<String> =
        journal.inspect(|it| it.table().names_in_memory(FEEDS, None).map(str::to_owned).collect());
    for name in &names {
        // Only the last segment can change meanwhile, until it is full.
        while let Some(was) = journal.inspect(|journal| journal.records().pinned(name).cloned()) {
            let (shard, segment, record) = (journal.clone(), name.clone(), was.clone());
            let cleared = pages.on_reader(move || cleared_segment(&shard, &segment, &record)).await;
            let Some(cleared) = cleared.ok_or(STOPPED)?.map_err(|error| error.to_string())? else { break };
            let is_clear = journal.inspect(|journal| {
                let table = journal.table();
                let is_same = table.pinned(name).is_some_and(|record| record.is(&was));
                if is_same {
                    table.put(name, cleared, None);
                }
                is_same
            });
            if is_clear {
                break;
            }
        }
    }
    journal.snapshot().await.map_err(|error| error.to_string())
}

/// `None` if the segment has no erased entry. Blocks.
fn cleared_segment(
    journal: &Replicated<Journal>,
    name: &str,
    record: &EntityRecord,
) -> io::Result<Option<EntityRecord>> {
    let Some(at) = split_segment(name) else { return Ok(None) };
    let whole = record.whole()?;
    journal.inspect(|it| SegmentErasures::look_up(it.table(), at, &whole)).cleared()
}

async fn extent(store: &Store, machine: MachineId) -> Option<RecoveredLog> {
    let (done, extent) = oneshot::channel();
    store.log().extent(machine, move |found| drop(done.send(found)));
    extent.await.ok()
}

/// Waits until a number that grows has reached `goal`.
async fn reaches<'a>(goal: Option<u64>, read: &(dyn Fn() -> BoxFuture<'a, Option<u64>> + Sync)) -> bool {
    let (mut last, mut since) = (0, Instant::now());
    while since.elapsed() < STALL_TIMEOUT
        && let Some((goal, number)) = goal.zip(read().await)
    {
        if number >= goal {
            return true;
        }
        if number > last {
            (last, since) = (number, Instant::now());
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}
