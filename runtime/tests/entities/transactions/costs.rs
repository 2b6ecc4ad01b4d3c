//! The counted costs of a transfer: commits in a row, entries and bytes of the logs, and frames. Time is virtual.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use synod::services::entities::NodeEntities;
use tokio::time::{Instant, sleep};

use super::accounts::{Bank, SECOND, run};
use crate::entities::world::NAMES;
use crate::sim_nodes::named;

/// Entries of all shards, bytes in the log of one replica, and frames of all nodes.
async fn costs(bank: &Bank, work: impl Future) -> [u64; 3] {
    let tellers = bank.core().reach_pools().of_kind("account").await.unwrap();
    let entries = async || tellers.shards().await.iter().map(|shard| shard.applied).sum::<u64>();
    let counts = || (bank.metric("synod_log_bytes_total") / 3, bank.metric("synod_link_frames_sent_total"));
    let (first, before) = (entries().await, counts());
    work.await;
    let after = counts();
    [entries().await - first, after.0 - before.0, after.1 - before.1]
}

/// The frames vary by about 25 with the seed's timing.
#[test]
#[ignore = "slow"]
fn transfers_share_commits_and_frames() {
    let frames = Cell::new(0);
    (1..20).step_by(2).for_each(|seed| check_transfers(seed, &frames));
    assert!(frames.get() <= 10 * 380, "{} frames in ten runs", frames.get());
}

fn check_transfers(seed: u64, all_frames: &Cell<u64>) {
    run(seed, |bank| async move {
        // Every second one aborts after it has changed both accounts.
        let (ann, bob) = (bank.funded("ann", 0, 1_000).await, bank.account("bob", 0));
        let hot = [1, 9_999]
            .repeat(100)
            .into_iter()
            .map(|cents| bank.transact((bob.deposit(cents), ann.withdraw(cents))).into_future());
        let [entries, bytes, frames] = costs(&bank, join_all(hot)).await;
        println!("200 hot transfers in one shard: {entries} entries, {bytes} bytes, {frames} frames");
        assert_eq!(bob.balance().await, Ok(100));
        assert!(entries <= 2 && bytes <= 27_000 && frames <= 15);

        let client = async |number: u32| {
            for round in 0..5 {
                let [from, to] = [round, round + 1 + number % 3]
                    .map(|it| bank.account(&format!("{number}"), (number + it) % 4));
                bank.transact((from.deposit(-1), to.deposit(1))).await.unwrap();
            }
        };
        join_all((0..12).map(&client)).await;
        let [entries, bytes, frames] = costs(&bank, join_all((0..64).map(&client))).await;
        println!("320 transfers across shards: {entries} entries, {bytes} bytes, {frames} frames");
        assert!(entries <= 80 && bytes <= 170_000);
        all_frames.set(all_frames.get() + frames);
    });
}

#[test]
#[ignore = "slow"]
fn a_caller_waits_for_one_commit_in_each_shard() {
    const COMMIT: Duration = Duration::from_millis(40);
    run(1, |bank| async move {
        let shards = bank.core().reach_pools().of_kind("account").await.unwrap().shards().await;
        let mut pairs = shards.iter().flat_map(|one| shards.iter().map(move |other| (one, other)));
        let (one, other) =
            pairs.find(|(one, other)| one.shard < other.shard && one.host == other.host).unwrap();
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            bank.simulation.distance(&named(NAMES[one]), &named(NAMES[other]), COMMIT / 2);
        }
        for (to, commits) in [(one.shard, 1), (other.shard, 2)] {
            let pay = || {
                bank.transact((
                    bank.account("ann", one.shard).deposit(-1),
                    bank.account("bob", to).deposit(1),
                ))
            };
            pay().await.unwrap();
            sleep(SECOND / 4).await;
            let began = Instant::now();
            pay().await.unwrap();
            assert_eq!(began.elapsed().as_millis() / COMMIT.as_millis(), commits, "{:?}", began.elapsed());
        }
    });
}

/// With seed 2, the accounts and their rows are on the disk.
#[test]
#[ignore = "slow"]
fn transfers_that_meet_locks_or_sleeping_accounts_wait_for_no_timer() {
    for (seed, accounts) in [(1, 24), (2, 240)] {
        run(seed, |bank| async move {
            let account = |number: u32| bank.account(&format!("{}.", number % accounts), number % 4);
            let open = |it| bank.transact((account(it).deposit(99), account(it).tally())).into_future();
            assert!(join_all((0..accounts).map(open)).await.iter().all(Result::is_ok));
            sleep(5 * SECOND).await;
            let client = async |number: u32| {
                for round in 0..10 {
                    let (from, to) = (account(10 * number + round), account(7 * number + 22 * round + 1));
                    bank.transact((from.deposit(-1), to.deposit(1), to.tally())).await.unwrap();
                }
            };
            let began = Instant::now();
            join_all((0..16).map(client)).await;
            assert!(began.elapsed() < SECOND / 2, "{:?} of virtual time", began.elapsed());
            let balances = join_all((0..accounts).map(|it| account(it).balance().into_future())).await;
            assert_eq!(balances.into_iter().sum::<Result<i64, _>>(), Ok(99 * i64::from(accounts)));
        });
    }
}
