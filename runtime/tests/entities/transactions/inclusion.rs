//! Handlers that include further messages in their transaction.

use synod::prelude::*;
use synod::services::entities::{TestEntity, TestTransaction, TransactionError};
use tokio::time::sleep;

use super::accounts::{Account, Bank, Lacks, SECOND, Vault, id, run};
use crate::captured_log::Log;

/// The shards of the including and the included account: the same one, a later one, and an earlier one.
const PLACES: [(u32, u32); 3] = [(1, 1), (1, 2), (2, 1)];

fn failed<T>(position: usize, cause: Cause) -> Result<T, TransactionError> {
    Err(TransactionError::Failed { position, cause })
}

#[test]
#[ignore = "medium"]
fn included_messages_take_effect_with_their_handler_or_not_at_all_wherever_they_live() {
    run(2, |bank| async move {
        for (own, other) in PLACES {
            let (name, payer) = (format!("ann{own}{other}"), format!("bob{own}{other}"));
            let (ann, bob) = (bank.funded(&name, own, 4).await, bank.funded(&payer, other, 33).await);
            let doubling = || ann.match_from(id(&payer, other));
            // The messages of the caller run first.
            assert_eq!(bank.transact((doubling(), bob.balance())).await, Ok((8, 33)));
            for _ in 0..2 {
                assert_eq!(bank.transact(doubling()).idempotent("once").await, Ok(16));
            }
            assert_eq!(ann.match_later(id(&payer, other)).run("flow").await, Ok(32));
            let error = bank.transact((bank.account("eve", 3).deposit(1), doubling())).await.unwrap_err();
            assert_eq!((error.position(), error.refusal()), (Some(1), Some(Lacks(27))));
            assert_eq!(bank.transact((ann.balance(), bob.balance())).await, Ok((32, 5)));
        }
        assert_eq!((bank.account("eve", 3).balance().await, bank.open().await), (Ok(0), vec![]));
    });
}

#[test]
fn included_messages_include_further_ones_with_the_rights_of_their_handlers() {
    run(1, |bank| async move {
        let client = bank.client_builder("app", bank.env("app"), &["a"]).start().await.unwrap();
        client.reach_pools();
        let later = vec![id("ann", 2), id("eve", 3), id("bob", 0)];
        assert_eq!(client.transact(Account::at(id("ann", 2)).relay(later)).await, Ok(()));
        let all =
            (bank.account("ann", 2).statement(), bank.account("bob", 0).balance(), bank.vault().store(0));
        assert_eq!(bank.transact(all).await, Ok((vec![3, 0], 2, 1)));

        let ids = bank.transact(bank.account("ann", 2).branch(63)).await.unwrap();
        let balances = Vec::from_iter(ids.iter().map(|id| Account::at(id).balance()));
        assert_eq!(bank.transact(balances).await, Ok(vec![1; 63]));
    });
}

#[test]
fn a_message_that_cannot_include_fails_whole_and_the_host_says_why() {
    let log = Log::default();
    let test = |bank: Bank| async move {
        let ann = bank.funded("ann", 1, 4).await;
        assert_eq!(ann.match_from(id("bob", 1)).await, Err(AskError::not_executed(Cause::Denied)));
        assert_eq!(bank.transact(ann.branch(64)).await, failed(0, Cause::TooLarge));
        assert_eq!(bank.transact((ann.balance(), ann.branch(63))).await, failed(1, Cause::TooLarge));
        assert_eq!(bank.transact(ann.relay(vec![id("ann", 1); 64])).await, failed(0, Cause::TooLarge));
        for shard in [0, 2] {
            assert_eq!(bank.transact(ann.stamp(id("bob", shard))).await, failed(0, Cause::Timeout));
        }
        assert_eq!((ann.statement().await, bank.open().await), (Ok(vec![4]), vec![]));
    };
    log.capture(|| run(1, test));
    for reason in ["needs a transaction", "has more than 64", "includes other messages each time"] {
        assert!(!log.lines(&[reason]).is_empty(), "{reason}");
    }
}

/// The payer's shard is the first of the chain, and its lock delays the attempt while the including account changes.
#[test]
#[ignore = "medium"]
fn a_refusal_counts_only_if_the_handler_still_includes_the_message() {
    for (change, restarts, expected) in
        [(-45, false, Ok([10, 5])), (-30, false, Err(Some(Lacks(10)))), (-45, true, Err(None))]
    {
        run(1, |bank| async move {
            let (ann, bob) = (bank.funded("ann", 2, 50).await, bank.funded("bob", 1, 10).await);
            let stalled = bank.stall(bob.balance(), 1).await;
            let doubling = actix::spawn(bank.transact(ann.match_from(id("bob", 1))).into_future());
            sleep(SECOND).await;
            assert_eq!(ann.deposit(change).await, Ok(50 + change), "the waiting attempt has not locked it");
            if restarts {
                bank.restart_tellers().await;
            }
            bank.start("far").await;
            stalled.await.unwrap().unwrap();
            let result = doubling.await.unwrap();
            let balances = [ann.balance().await.unwrap(), bob.balance().await.unwrap()];
            if let Err(error) = &result {
                assert_eq!((error.outcome(), balances), (Outcome::NotExecuted, [50 + change, 10]));
            }
            assert_eq!(result.map(|_| balances).map_err(|error| error.refusal()), expected);
            assert_eq!(bank.open().await, []);
        });
    }
}

#[test]
fn an_included_message_waits_for_the_lock_of_its_entity() {
    run(1, |bank| async move {
        let (ann, bob) = (bank.funded("ann", 1, 5).await, bank.account("bob", 1));
        let aborted = bank.stall(bob.deposit(9), 13).await;
        let doubling = actix::spawn(bank.transact(ann.match_from(id("bob", 1))).into_future());
        sleep(SECOND).await;
        bank.start("far").await;
        assert!(aborted.await.unwrap().is_err());
        assert_eq!(doubling.await.unwrap().unwrap_err().refusal(), Some(Lacks(5)));
    });
}

#[test]
fn the_test_kit_runs_included_messages() {
    let [mut ann, mut bob] = ["ann", "bob"].map(TestEntity::<Account>::new);
    let mut vault = TestEntity::<Vault>::new("main");
    let mut run =
        |messages| TestTransaction::new().with(&mut ann).with(&mut bob).with(&mut vault).run(messages);
    let relay = || Some(Account::at("ann").relay(vec!["bob".to_owned()]));
    let error = run((relay(), Some(Account::at("ann").match_from("bob")))).unwrap_err();
    assert_eq!((error.position(), error.refusal()), (Some(1), Some(Lacks(1))));
    assert_eq!(run((relay(), None)), Ok((Some(()), None)));
    assert_eq!((ann.take_events(), bob.take_events(), vault.take_events()), (vec![1], vec![0], vec![1]));
}

#[test]
#[should_panic = "needs a transaction"]
fn the_test_kit_says_that_a_plain_call_cannot_include() {
    _ = TestEntity::<Account>::new("ann").call(|it| it.branch(1));
}
