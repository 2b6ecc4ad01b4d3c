//! Runs the clients under faults, and checks the cluster and its restored backups. `SYNOD_SEEDS=A..B` sweeps other seeds.

use std::time::Duration;

use futures_util::future::join_all;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use tokio::time::sleep;

use super::clients::{Clients, check_seen, with_key};
use super::faults::{HOSTS, inject_faults, start_hosts};
use super::history::{Anomaly, Element, Ending, Operation, check, version_of};
use super::list::{
    INDEXED, LISTS, List, ListByLatest, ListByVersion, answers, list_at, messages, reads_of_all,
};
use crate::entities::backup::back_up;
use crate::entities::division::dividing;
use crate::entities::pool_site::{CORE, Site, run};
use crate::entities::world::{TIMEOUT, with_run_seeds};
use crate::sim_nodes::named;

const CLIENTS: u64 = 6;
const RESTORES: usize = 2;
/// Longer than the pause before a send or a step is repeated.
const QUIET: Duration = Duration::from_secs(6);

#[test]
#[ignore = "slow"]
fn each_history_of_transactions_is_strictly_serializable_and_each_backup_is_whole() {
    for seed in with_run_seeds(crate::seeds::seeds_or(1..3)) {
        println!("SYNOD_SEEDS={seed}..{}", seed + 1);
        run(seed, &[], |site| sweep(site, RestoreOptions::default()));
    }
}

#[test]
#[ignore = "slow"]
fn divided_shards_keep_each_total_key_and_workflow() {
    for seed in with_run_seeds(crate::seeds::seeds_or(1..2)) {
        println!("SYNOD_SEEDS={seed}..{}", seed + 1);
        let mut options = dividing("default", 12);
        options.shards.extend((seed % 2 == 1).then(|| ("far".to_owned(), 6)));
        run(seed, &[], |site| sweep(site, options));
    }
}

async fn sweep(site: Site, options: RestoreOptions) {
    let seed = site.simulation.seed();
    start_hosts(&site).await;
    audit(&site, &[]).await;
    // Messages between shards then overtake answers, and the steps of a backup's cut.
    let far = named(HOSTS[seed as usize % HOSTS.len()]);
    site.simulation.distance(&named(CORE), &far, Duration::from_millis(20));
    site.simulation.distance(&named("a"), &named("c"), Duration::from_millis(seed % 5 * 3));
    let clients = Clients::default();
    let faults = async {
        sleep(Duration::from_secs(2)).await;
        inject_faults(&site).await;
        clients.is_over.set(true);
    };
    let working = join_all((0..CLIENTS).map(|client| clients.run(&site, client)));
    let (_, backups, ()) = tokio::join!(biased; working, take_backups(&site, &clients), faults);
    let (history, committed) = (clients.history.take(), clients.committed.take());
    println!("{} operations, {} backups, committed: {committed:?}", history.len(), backups.len());
    println!("{} of them with included steps", clients.with_inclusions.get());
    audit(&site, &history).await;
    assert!(committed.values().sum::<u32>() > 30 && !backups.is_empty(), "too little has happened");

    let keyed = clients.keyed.take();
    for (began, file) in backups.iter().rev().step_by(backups.len().div_ceil(RESTORES)) {
        println!("restoring the backup of time {began}");
        site.restore_with(file, &options).await;
        let node = site.start(CORE, &[]).await;
        start_hosts(&site).await;
        let mut history: Vec<_> = history.iter().map(|it| as_restored(it, *began)).collect();
        // Whether the backup has all, a part or none of a transaction, its key lets it take effect once.
        let around = keyed.partition_point(|(number, _)| history[*number].began < *began).saturating_sub(3);
        for (number, steps) in keyed.iter().skip(around).take(6) {
            if with_key(&node, *number, steps, TIMEOUT).await.is_ok()
                && history[*number].ending == Ending::Unknown
            {
                history[*number].ending = Ending::Committed(clients.tick());
            }
        }
        audit(&site, &history).await;
    }
}

/// Each one begins just before a burst of the clients.
async fn take_backups(site: &Site, clients: &Clients) -> Vec<(u64, Vec<u8>)> {
    let (mut backups, mut options) = (Vec::new(), ClusterBackupOptions::default());
    options.timeout = Duration::from_secs(5);
    let start = tokio::time::Instant::now();
    while !clients.is_over.get() {
        let lead = clients.tick() * 37 % 200;
        sleep(Duration::from_millis(1_200 - lead - start.elapsed().as_millis() as u64 % 400)).await;
        let began = clients.tick();
        backups.extend(back_up(&site.node(CORE), options.clone()).await.map(|file| (began, file)));
    }
    backups
}

/// A backup has what was acknowledged before it began. Any other operation may end differently after the restore.
fn as_restored(operation: &Operation, backup_began: u64) -> Operation {
    let mut operation = operation.clone();
    match operation.ending {
        Ending::Committed(ended) if ended < backup_began => {}
        Ending::SentBy(_) => {}
        Ending::Committed(_) | Ending::Aborted | Ending::Unknown => {
            operation.ending = Ending::Unknown;
            operation.accesses.iter_mut().for_each(|access| access.read = None);
        }
    }
    operation
}

async fn audit(site: &Site, history: &[Operation]) {
    let node = site.node(CORE);
    let lists = settled_lists(&node, history).await;
    if let Err(anomaly) = check(history, &lists) {
        let numbers = match &anomaly {
            Anomaly::Cycle(cycle) => cycle.iter().map(|(number, _)| *number).collect(),
            Anomaly::Duplicate(_) | Anomaly::NeverAppended(_) => Vec::new(),
            Anomaly::AbortedWrite(number)
            | Anomaly::LostWrite(number)
            | Anomaly::PartialWrite(number)
            | Anomaly::AbortedRead(number)
            | Anomaly::Internal(number) => vec![*number],
        };
        numbers.into_iter().for_each(|number| println!("{number}: {:?}", history[number]));
        panic!("{anomaly:?} in {lists:?}");
    }
    let seen = answers(node.transact(messages(&reads_of_all())).deadline(TIMEOUT).await).unwrap();
    check_seen(&seen);
    assert!(
        seen.iter().map(|it| it.version).eq(lists.iter().map(|it| version_of(it))),
        "{seen:?}: {lists:?}"
    );

    let (mut versions, mut latest) = (Vec::new(), Vec::new());
    for (list, (_, id)) in lists[..INDEXED].iter().zip(LISTS).filter(|(list, _)| !list.is_empty()) {
        versions.push((version_of(list), id));
        latest.extend(list.iter().rev().take(3).map(|element| (*element, id)));
    }
    versions.sort_unstable();
    latest.sort_unstable();
    let kind = node.entities_of::<List>().unwrap();
    let found = kind.index(ListByVersion).limit(50).await.unwrap().entries;
    assert_eq!(Vec::from_iter(found.iter().map(|it| (it.key, it.id.as_str()))), versions);
    let found = kind.index(ListByLatest).limit(50).await.unwrap().entries;
    assert_eq!(Vec::from_iter(found.iter().map(|it| (it.key, it.id.as_str()))), latest);
}

/// Waits until no transaction is open, and the lists have stopped growing.
async fn settled_lists(node: &Node, history: &[Operation]) -> Vec<Vec<Element>> {
    let mut earlier = history.is_empty().then(|| vec![Vec::new(); LISTS.len()]);
    for _ in 0..10 {
        sleep(QUIET).await;
        let reads = (0..LISTS.len()).map(async |list| list_at(node, list).elements().await.ok());
        let lists: Option<Vec<_>> = join_all(reads).await.into_iter().collect();
        let is_unlocked = node.reach_pools().open_transactions().await.is_ok_and(|open| open.is_empty());
        match lists {
            Some(lists) if is_unlocked && earlier.as_ref() == Some(&lists) => return lists,
            lists => earlier = lists,
        }
    }
    panic!("the lists do not settle: {:?}", node.reach_pools().open_transactions().await);
}
