//! Retries of a transaction in another order, or from another version of the program.

use bytes::BytesMut;
use futures_util::future::join;
use serde_json::json;
use synod::internal::entities::GatewayAccess;
use synod::internal::wire::address::stable_hash;
use synod::prelude::*;
use synod::services::entities::{Resolution, ResolveError, TransactionError};
use synod::wire::{Form, encode};
use tokio::time::sleep;

use super::accounts::{Bank, Lacks, SECOND, id, run};
use crate::entities::world::{NAMES, TIMEOUT};
use crate::sim_nodes::named;

/// The shards of two accounts.
const PAIRS: [(u32, u32); 3] = [(0, 0), (1, 2), (3, 1)];

#[entity("account")]
trait LaterAccount {
    fn deposit(account: &mut Live<Self>, cents: i64, #[serde(default)] memo: Option<String>) -> i64;
}

#[entity("vault", transact_last)]
trait LaterVault {
    fn store(vault: &mut Live<Self>, cents: i64, #[serde(default)] memo: Option<String>) -> i64;
}

#[test]
#[ignore = "medium"]
fn another_order_pays_once_and_gets_the_first_reply_in_that_order() {
    run(2, |bank| async move {
        for (from, to) in PAIRS {
            let (ann, bob) = (bank.funded("ann", from, 15).await, bank.account("bob", to));
            let pay = |key| bank.transact((ann.withdraw(5), bob.deposit(5))).idempotent(key).into_future();
            let turned = |key| {
                bank.node("a").transact((bob.deposit(5), ann.withdraw(5))).idempotent(key).into_future()
            };
            assert_eq!(join(pay("1"), turned("1")).await, (Ok((Ok(()), 5)), Ok((5, Ok(())))));
            assert_eq!((pay("2").await, turned("3").await), (Ok((Ok(()), 10)), Ok((15, Ok(())))));
            // The handlers would refuse these now.
            assert_eq!((turned("2").await, pay("3").await), (Ok((10, Ok(()))), Ok((Ok(()), 15))));
            assert_eq!(pay("4").await.unwrap_err().position(), Some(0));
            ann.deposit(9).await.unwrap();
            let refused = turned("4").await.unwrap_err();
            assert_eq!((refused.position(), refused.refusal()), (Some(1), Some(Lacks(5))));
            assert_eq!(bank.transact((ann.balance(), bob.balance())).await, Ok((9, 15)));
        }
    });
}

#[test]
fn arguments_and_the_order_within_an_entity_count_and_other_entities_have_their_own_keys() {
    run(1, |bank| async move {
        for (from, to) in PAIRS {
            let (ann, bob, eve) =
                (bank.account("ann", from), bank.account("bob", to), bank.account("eve", to));
            let conflict = || Err(TransactionError::Conflict);
            for (messages, expected) in [
                (vec![ann.deposit(1), bob.deposit(2), bob.deposit(3)], Ok(vec![1, 2, 5])),
                (vec![bob.deposit(3), bob.deposit(2), ann.deposit(1)], conflict()),
                (vec![bob.deposit(2), bob.deposit(3), ann.deposit(4)], conflict()),
                (vec![ann.deposit(1), bob.deposit(2)], conflict()),
                (vec![bob.deposit(2), bob.deposit(3), ann.deposit(1)], Ok(vec![2, 5, 1])),
                (vec![eve.deposit(7), ann.deposit(1)], Ok(vec![7, 2])),
            ] {
                assert_eq!(bank.transact(messages).idempotent("key").await, expected);
            }
            assert_eq!(bank.transact((ann.deposit(1), ann.balance())).idempotent("own").await, Ok((3, 3)));
            let swapped = bank.transact((ann.balance(), ann.deposit(1))).idempotent("own");
            assert_eq!(swapped.await, Err(TransactionError::Conflict));
        }
    });
}

#[test]
fn a_parameter_with_a_default_does_not_count_in_any_pool() {
    run(1, |bank| async move {
        let first =
            (bank.account("ann", 1).deposit(1), bank.account("bob", 0).deposit(2), bank.vault().store(3));
        assert_eq!(bank.transact(first).idempotent("key").await, Ok((1, 2, 3)));
        let (ann, bob) = (LaterAccountApi::at(id("ann", 1)), LaterAccountApi::at(id("bob", 0)));
        for (cents, expected) in [(4, Err(TransactionError::Conflict)), (3, Ok((2, 3, 1)))] {
            let again =
                (bob.deposit(2, None), LaterVaultApi::at("main").store(cents, None), ann.deposit(1, None));
            assert_eq!(bank.transact(again).idempotent("key").await, expected);
        }
        assert_eq!((bank.vault().store(0).await, bank.open().await), (Ok(3), vec![]));
    });
}

#[test]
fn an_operator_cannot_commit_a_refusal_that_is_looking_for_its_key() {
    run(7, |bank| async move {
        let (ann, bob) = (bank.funded("ann", 1, 1).await, bank.funded("bob", 0, 1).await);
        let (pools, delay) = (bank.core().reach_pools(), SECOND / 6);
        assert_eq!(bank.open().await, []);
        NAMES.iter().for_each(|name| bank.simulation.distance(&named("far"), &named(name), delay));
        let messages = (bob.deposit(5), ann.withdraw(5), bank.vault().store(0));
        let running = actix::spawn(bank.transact(messages).idempotent("key").into_future());
        sleep(delay).await;
        let id = pools.open_transactions().await.unwrap().remove(0).id;
        assert_eq!(pools.resolve_transaction(&id, Resolution::Commit).await, Err(ResolveError::Refused));
        assert_eq!(running.await.unwrap().unwrap_err().refusal(), Some(Lacks(4)));
    });
}

#[test]
#[ignore = "medium"]
fn an_old_key_stops_a_possible_retry_unless_another_entity_has_its_answers() {
    run(1, |bank| async move {
        for (from, to) in PAIRS {
            let (ann, bob, eve) =
                (bank.account("ann", from), bank.account("bob", to), bank.account("eve", to));
            let first = || vec![bob.deposit(1), ann.deposit(2)];
            assert_eq!(bank.transact(first()).idempotent("key").await, Ok(vec![1, 2]));
            deposit_with_old_key(&bank, &id("ann", from)).await;
            for (messages, expected) in [
                (first(), Ok(vec![1, 2])),
                (vec![eve.deposit(1), ann.deposit(2)], Err(TransactionError::Conflict)),
                (vec![eve.deposit(0), ann.deposit(0), bob.deposit(0)], Ok(vec![0, 12, 1])),
            ] {
                assert_eq!(bank.transact(messages).idempotent("key").await, expected);
            }
        }
        assert_eq!(bank.open().await, []);
    });
}

/// Passes on a chain of two deposits of 5 as a host of release 0.2.1 does, so that its key keeps only a fingerprint.
async fn deposit_with_old_key(bank: &Bank, id: &str) {
    let (entity, message) = (format!("account/{id}"), stable_hash(b"account.Deposit") as u32);
    let calls = [0, 1].map(|position| json!([position, entity, message, b"\x81\xA5cents\x05", false, false]));
    let key = json!([format!("#:k/{entity}\nkey"), 1, false]);
    let mut chain = BytesMut::new();
    encode(&json!([1, calls, [], [], key, null, 0, false]), Form::Compact, &mut chain).unwrap();
    let tellers = bank.core().reach_pools().of_kind("account").await.unwrap();
    let prepare = "synod.transactions.Prepare";
    tellers
        .call_with(GatewayAccess::Member, ("account", id), prepare, chain.freeze(), TIMEOUT)
        .await
        .unwrap();
}
