//! Transactions whose shards fail, and the messages that wait for their locks meanwhile.

use std::cell::Cell;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::{join, join_all};
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Resolution, ResolveError, TransactionError, WithoutReplica};
use tokio::time::{Instant, sleep};

use super::accounts::{MEMBERS, SECOND, id, run};
use crate::captured_log::Log;
use crate::entities::backup::back_up;
use crate::entities::division::dividing;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT};
use crate::sim_nodes::named;

#[test]
#[ignore = "slow"]
fn messages_wait_for_a_lock_in_their_order_and_delay_no_others() {
    for (seed, cents) in [(1, 5), (2, 13)] {
        run(seed, |bank| async move {
            let (ann, bob, eve) =
                (bank.funded("ann", 1, 20).await, bank.account("bob", 1), bank.account("eve", 0));
            let date = UNIX_EPOCH + bank.core().env().clock.wall() + 2 * SECOND;
            ann.deposit_at(date, 1_000).await.unwrap();
            let stalled = bank.stall(ann.withdraw(cents), cents).await;
            let mut asks = Vec::new();
            for number in 1..=10 {
                asks.push(actix::spawn(ann.deposit(100 + number).deadline(3 * TIMEOUT)));
                eve.give(id("ann", 1), 200 + number).await.unwrap();
                eve.give(id("bob", 1), 1).await.unwrap();
                sleep(SECOND / 7).await;
                let began = Instant::now();
                assert_eq!(bob.balance().await, Ok(number));
                assert!(began.elapsed() < SECOND / 10, "in virtual time");
            }
            assert_eq!(ann.balance().deadline(SECOND).await, Err(AskError::not_executed(Cause::Timeout)));
            let local = bank.transact((bob.deposit(1), ann.deposit(1))).deadline(SECOND).await;
            assert_eq!(local, Err(AskError::not_executed(Cause::Timeout).into()));
            let chain = bank.transact((eve.deposit(1), ann.deposit(1))).deadline(2 * SECOND).await;
            assert_eq!(chain, Err(TransactionError::Failed { position: 1, cause: Cause::Timeout }));
            bank.restart_tellers().await;
            assert_eq!((eve.balance().await, bank.metric("synod_entity_locks")), (Ok(0), 1));

            bank.start("far").await;
            assert_eq!(stalled.await.unwrap().is_ok(), cents == 5);
            assert!(join_all(asks).await.into_iter().all(|it| it.unwrap().is_ok()));
            assert_eq!(bank.open().await, []);
            let mut entries = ann.statement().await.unwrap();
            assert_eq!(entries[1] == -cents, cents == 5);
            entries.retain(|it| *it > 100);
            entries.sort_by_key(|it| it / 100);
            assert_eq!(entries, Vec::from_iter((101..=110).chain(201..=210).chain([1_000])));
        });
    }
}

#[test]
#[ignore = "slow"]
fn sends_reminders_feeds_and_erasures_follow_a_commit_by_the_next_owner() {
    run(3, |bank| async move {
        let (ann, bob, eve) = (bank.account("ann", 0), bank.account("bob", 1), bank.account("eve", 2));
        let tellers = bank.core().reach_pools().of_kind("account").await.unwrap();
        let feed =
            async |after| tellers.read_feed("account", 0, after, Duration::ZERO, TIMEOUT).await.unwrap();
        let (start, date) =
            (feed(None).await.offset, UNIX_EPOCH + bank.core().env().clock.wall() + 5 * SECOND);
        let messages = (ann.deposit(7), ann.give(id("bob", 1), 2), ann.deposit_at(date, 3), eve.deposit(4));
        let stalled = bank.stall(messages, 1).await;
        let waiting = async {
            bank.restart_tellers().await;
            assert_eq!((bob.balance().await, feed(Some(&start)).await.items), (Ok(0), vec![]));
            let report = tellers.inspect("account", &id("ann", 0), SECOND).await.unwrap();
            assert!(report.locked_by.is_some() && !report.stored, "{report:?}");
            assert_eq!(tellers.drop_send(2, 1, TIMEOUT).await, Err(AskError::not_executed(Cause::Denied)));
            bank.start("far").await;
        };
        join(tellers.erase("account", &id("eve", 2), TIMEOUT), waiting).await.0.unwrap();
        assert_eq!(stalled.await.unwrap(), Ok(((7, (), (), 4), 1)));
        sleep(SECOND).await;
        assert_eq!(bank.transact((ann.balance(), bob.balance(), eve.balance())).await, Ok((10, 2, 0)));
        let items = feed(Some(&start)).await.items;
        assert_eq!(
            Vec::from_iter(items.iter().map(|it| format!("{}: {}", it["number"], it["event"]))),
            ["1: 7", "2: 3"]
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_transaction_takes_effect_once_whichever_host_is_killed_at_whichever_step() {
    run(4, |bank| async move {
        let (ann, bob, mut count) = (bank.funded("ann", 0, 100).await, bank.account("bob", 1), 0);
        let tellers = bank.core().reach_pools().of_kind("account").await.unwrap();
        let pay = || bank.transact((ann.withdraw(2), bob.deposit(1), bank.vault().store(1))).into_future();
        for (link, fifths) in (0..3).flat_map(|link| (1..=5).map(move |fifths| (link, fifths))) {
            _ = pay().await.unwrap();
            let began = Instant::now();
            _ = pay().await.unwrap();
            let (time, shards) = (began.elapsed(), tellers.shards().await);
            let host = if link == 2 { "far" } else { shards[link].host.as_deref().unwrap() };
            let crash = async {
                sleep(time * fifths / 5).await;
                bank.kill(host);
                bank.start(host).await;
            };
            count += 3;
            assert_eq!(join(pay(), crash).await.0, Ok((Ok(()), count, count)), "link {link} at {fifths}/5");
        }
        assert_eq!((bank.open().await, ann.balance().await), (vec![], Ok(100 - 2 * count)));
    });
}

/// Each pair of shards has its own queues, and the link to a killed host stays open for seconds.
#[test]
#[ignore = "slow"]
fn a_node_waits_only_once_for_a_killed_host() {
    for (seed, victim) in (1..).zip(NAMES) {
        run(seed, |bank| async move {
            let count_slow_transfers = async || {
                let mut count = 0;
                for (from, to) in (0..SHARDS).flat_map(|from| (0..SHARDS).map(move |to| (from, to))) {
                    let (ann, bob) = (bank.account("ann", from), bank.account("bob", to));
                    let began = Instant::now();
                    bank.transact((ann.deposit(-1), bob.deposit(1))).await.unwrap();
                    count += u32::from(began.elapsed() > SECOND / 3);
                }
                count
            };
            count_slow_transfers().await;
            bank.kill(victim);
            // In virtual time. The caller's node and the two other hosts each wait once.
            let count = count_slow_transfers().await;
            assert!((1..=3).contains(&count), "{count} slow transfers without {victim}");
        });
    }
}

/// The node with the vault is far from the one that takes the backups, so its decisions could overtake the steps of a cut.
#[test]
#[ignore = "slow"]
fn the_total_holds_in_a_backup_that_is_taken_amid_transfers() {
    run(6, |bank| async move {
        let (is_over, mut files) = (Cell::new(false), Vec::new());
        let pay = async |shard| {
            let account = bank.funded("ann", shard, 10_000).await;
            while !is_over.get() {
                bank.node("a")
                    .transact((account.withdraw(1), bank.vault().store(1)))
                    .await
                    .unwrap()
                    .0
                    .unwrap();
            }
        };
        let backing_up = async {
            for far in [&["far"][..], &NAMES] {
                let set = |delay| {
                    far.iter().for_each(|it| bank.simulation.distance(&named("core"), &named(it), delay))
                };
                set(Duration::from_millis(35));
                sleep(SECOND / 5).await;
                files.push(back_up(&bank.core(), ClusterBackupOptions::default()).await.unwrap());
                set(Duration::ZERO);
            }
            is_over.set(true);
        };
        join(join_all([0, 1].map(pay)), backing_up).await;
        for file in files {
            MEMBERS.iter().for_each(|name| _ = bank.erase_disk(name));
            for name in MEMBERS.map(named) {
                let (env, options) = (bank.simulation.boot(&name), RestoreOptions::default());
                synod::sim::restore(&env, (&name, &[named("core")]), &file, &options).await.unwrap();
                bank.simulation.kill(&name);
            }
            bank.start_all().await;
            let reads =
                (bank.account("ann", 0).balance(), bank.account("ann", 1).balance(), bank.vault().store(0));
            let (one, other, saved) = bank.transact(reads).await.unwrap();
            assert_eq!((one + other + saved, saved > 0, bank.open().await), (20_000, true, vec![]));
        }
    });
}

#[test]
#[ignore = "slow"]
fn each_part_of_a_divided_intent_gets_the_decision() {
    run(6, |bank| async move {
        let (is_over, mut files, owners) = (Cell::new(false), Vec::new(), ["ann", "bob", "cy", "di", "ed"]);
        let accounts = join_all(owners.map(|owner| bank.funded(owner, 0, 1_000))).await;
        // So a prepare or a decision is nearly always under way.
        for name in NAMES {
            bank.simulation.distance(&named("far"), &named(name), Duration::from_millis(35));
        }
        let paying = async {
            while !is_over.get() {
                let debits = Vec::from_iter(accounts.iter().map(|account| account.withdraw(1)));
                bank.transact((debits, bank.vault().store(1))).await.unwrap();
            }
        };
        let backing_up = async {
            for pause_ms in [1_000, 20, 45, 70] {
                sleep(Duration::from_millis(pause_ms)).await;
                files.push(back_up(&bank.core(), ClusterBackupOptions::default()).await.unwrap());
            }
            is_over.set(true);
        };
        join(paying, backing_up).await;
        for file in files {
            MEMBERS.iter().for_each(|name| _ = bank.erase_disk(name));
            for name in MEMBERS.map(named) {
                let (env, options) = (bank.simulation.boot(&name), dividing("tellers", 12));
                synod::sim::restore(&env, (&name, &[named("core")]), &file, &options).await.unwrap();
                bank.simulation.kill(&name);
            }
            bank.start_all().await;
            let reads = Vec::from(owners.map(|owner| bank.account(owner, 0).balance()));
            let (balances, saved) = bank.transact((reads, bank.vault().store(0))).await.unwrap();
            assert_eq!((balances, saved > 0, bank.open().await), (vec![1_000 - saved; 5], true, vec![]));
        }
    });
}

/// The vault's shard commits, and loses its disk while it still looks for the shard that needs the decision.
#[test]
#[ignore = "slow"]
fn an_operator_resolves_only_what_was_lost_with_a_shard() {
    const DELAY: Duration = Duration::from_millis(150);
    let cancelled = TransactionError::Failed { position: 0, cause: Cause::Cancelled };
    for (resolution, error, left) in
        [(Resolution::Commit, TransactionError::Resolved, 7), (Resolution::Abort, cancelled, 9)]
    {
        run(7, |bank| async move {
            let (ann, bob) = (bank.funded("ann", 0, 9).await, bank.funded("bob", 1, 9).await);
            let (pools, cluster) = (bank.core().reach_pools(), bank.core().cluster().unwrap().clone());
            assert_eq!(bank.open().await, []);
            NAMES.iter().for_each(|name| bank.simulation.distance(&named("far"), &named(name), DELAY));
            let messages = (ann.withdraw(2), bob.withdraw(2), bank.vault().store(4));
            let running = actix::spawn(bank.transact(messages).into_future());
            sleep(DELAY).await;
            let id = pools.open_transactions().await.unwrap().remove(0).id;
            assert_eq!(pools.resolve_transaction(&id, resolution).await, Err(ResolveError::UnderWay));
            while bank.vault().store(0).await != Ok(4) {}
            sleep(DELAY * 3 / 2).await;
            bank.erase_disk("far");
            let (_, silent) = pools.reachable_transactions(SECOND).await.unwrap();
            assert!(silent[0].to_string().starts_with("shard 0 of the pool "), "{silent:?}");
            assert!(matches!(
                pools.resolve_transaction(&id, resolution).await,
                Err(ResolveError::Inspect(_))
            ));

            bank.start("far").await;
            sleep(5 * SECOND).await;
            assert_eq!(cluster.recover_shards(&[], WithoutReplica::BeginEmpty).await.unwrap().len(), 1);
            let open = bank.open().await;
            assert_eq!(
                Vec::from_iter(open.iter().map(|it| (&*it.decided_by, it.is_passed_on))),
                [("vault/main", true); 2]
            );
            assert_eq!(pools.resolve_transaction(&id, resolution).await, Ok(2));
            assert_eq!(pools.resolve_transaction(&id, resolution).await, Ok(0));
            assert_eq!(running.await.unwrap(), Err(error));
            assert_eq!(
                bank.transact((ann.balance(), bob.balance(), bank.vault().store(1))).await,
                Ok((left, left, 1))
            );
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_shard_that_stays_down_locks_no_further_entities_and_a_retry_claims_no_abort() {
    run(8, |bank| async move {
        let (ann, bob, eve) =
            (bank.funded("ann", 1, 9).await, bank.account("bob", 0), bank.account("eve", 1));
        let save = || bank.transact((ann.withdraw(9), bank.vault().store(9))).idempotent("key");
        bank.kill("far");
        for _ in 0..8 {
            assert_eq!(save().deadline(SECOND).await.unwrap_err().outcome(), Outcome::Unknown);
            sleep(SECOND / 2).await;
        }
        let further = || bank.transact((bob.deposit(1), eve.deposit(1), bank.vault().store(1)));
        assert_eq!(further().await, Err(TransactionError::Failed { position: 2, cause: Cause::Unreachable }));
        assert_eq!(bank.transact((bob.balance(), eve.balance())).await, Ok((0, 0)));
        bank.start("far").await;
        assert_eq!(ann.balance().deadline(TIMEOUT).await, Ok(0));
        assert_eq!((save().await, further().await), (Ok((Ok(()), 9)), Ok((1, 1, 10))));
    });
}

#[test]
fn a_timeout_is_unknown_while_the_transaction_may_commit() {
    run(1, |bank| async move {
        let ann = bank.funded("ann", 1, 9).await;
        bank.kill("far");
        let late = bank.transact((ann.withdraw(9), bank.vault().store(9))).deadline(SECOND).await;
        assert_eq!(late, Err(AskError::unknown(Cause::Timeout).into()));
        bank.start("far").await;
        assert_eq!(bank.transact((ann.balance(), bank.vault().store(0))).await, Ok((0, 9)));
    });
}

#[test]
#[ignore = "medium"]
fn the_first_transaction_after_the_loss_of_a_shard_locks_nothing() {
    run(1, |bank| async move {
        let accounts = [0, 1, 2].map(|shard| bank.account("ann", shard));
        assert_eq!(bank.vault().store(0).deadline(TIMEOUT).await, Ok(0));
        bank.kill("far");
        sleep(12 * SECOND).await;
        for account in &accounts {
            let failed = bank.transact((account.deposit(1), bank.vault().store(1))).await;
            assert_eq!(failed, Err(TransactionError::Failed { position: 1, cause: Cause::Unreachable }));
            assert_eq!(account.balance().await, Ok(0));
        }
        bank.start("far").await;
        sleep(2 * SECOND).await;
        assert_eq!(bank.transact((accounts[0].deposit(1), bank.vault().store(1))).await, Ok((1, 1)));
    });
}

#[test]
#[ignore = "slow"]
fn a_transaction_waits_for_a_lock_at_a_host_whose_clock_is_ahead() {
    run(1, |bank| async move {
        // Any two hosts end up at least 3 s apart.
        for (name, ppm) in NAMES.into_iter().zip([0, 50_000, 100_000]) {
            bank.simulation.drift(&named(name), ppm);
        }
        sleep(60 * SECOND).await;
        NAMES.iter().for_each(|name| bank.simulation.drift(&named(name), 0));
        for (first, second) in [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)] {
            let pay = |payer: &str| {
                let (payer, hot) = (bank.account(payer, first), bank.account("hot", second));
                let messages = (payer.deposit(1), hot.deposit(1), bank.vault().store(1));
                bank.transact(messages).deadline(3 * SECOND).into_future()
            };
            let answers = join_all(["ann", "bob", "eve"].map(pay)).await;
            assert!(answers.iter().all(Result::is_ok), "{answers:?}");
        }
    });
}

#[test]
fn the_host_logs_that_answers_are_too_large() {
    let log = Log::default();
    log.capture(|| {
        run(1, |bank| async move {
            let failed = bank.transact(bank.account("ann", 0).echo("x".repeat(1 << 10))).await;
            assert_eq!(failed, Err(TransactionError::Failed { position: 0, cause: Cause::TooLarge }));
        });
    });
    assert_eq!(log.lines(&["account/", "its answers take more than"]).len(), 1);
}

#[test]
fn locks_are_listed_with_their_changes_while_a_shard_is_down() {
    run(1, |bank| async move {
        let ann = bank.funded("ann", 1, 9).await;
        let _undecided = bank.stall(ann.withdraw(5), 5).await;
        let (open, silent) = bank.core().reach_pools().reachable_transactions(2 * SECOND).await.unwrap();
        assert_eq!((open.len(), silent.len()), (1, 1));
        assert_eq!(open[0].changes, [format!("account/{}: event -5", id("ann", 1))]);
        assert_eq!(silent[0].to_string(), "shard 0 of the pool safes has no host that answers");
    });
}
