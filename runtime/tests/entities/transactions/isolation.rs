//! What transactions answer and leave behind while no node fails.

use futures_util::future::{join, join_all};
use synod::prelude::*;
use synod::services::entities::{Transaction, TransactionError};
use tokio::time::sleep;

use super::accounts::{Account, AccountRef, Lacks, SECOND, Vault, id, run};

/// The shards of two accounts: one, and two in both orders.
const PAIRS: [(u32, u32); 3] = [(0, 0), (1, 2), (3, 1)];

#[entity("nowhere")]
trait Nowhere {
    fn knock(door: &mut Live<Self>);
}

#[test]
#[ignore = "medium"]
fn an_error_or_a_panic_aborts_all_and_fails_no_other_transaction() {
    for seed in [1, 2] {
        run(seed, |bank| async move {
            for (from, to) in PAIRS {
                let (ann, bob) = (bank.funded("ann", from, 20).await, bank.account("bob", to));
                let pay = |cents| bank.transact((bob.deposit(cents), ann.withdraw(cents))).into_future();
                let paid = join_all([1, 30, 2, 13, 3].map(pay)).await;
                assert_eq!(
                    [&paid[0], &paid[2], &paid[4]],
                    [&Ok((1, Ok(()))), &Ok((3, Ok(()))), &Ok((6, Ok(())))]
                );
                let refused = paid[1].as_ref().unwrap_err();
                assert_eq!((refused.position(), refused.refusal()), (Some(1), Some(Lacks(11))));
                assert_eq!(paid[3], Err(TransactionError::Failed { position: 0, cause: Cause::Panicked }));
                let statements = Transaction::new((ann.statement(), bob.statement())).await;
                assert_eq!(statements, Ok((vec![20, -1, -2, -3], vec![1, 2, 3])));
            }
            assert_eq!(bank.open().await, []);
            assert_eq!(
                bank.metric("synod_entity_transactions_total{pool=\"tellers\",result=\"aborted\"}"),
                6
            );
        });
    }
}

#[test]
#[ignore = "slow"]
fn opposite_transfers_and_conditional_writes_end_without_a_timeout() {
    run(3, |bank| async move {
        for (from, to) in PAIRS {
            let (ann, bob) = (bank.funded("ann", from, 50).await, bank.funded("bob", to, 50).await);
            let pay = |(node, from, to): (&str, &AccountRef, &AccountRef)| {
                bank.node(node).transact((from.withdraw(1), to.deposit(1))).into_future()
            };
            let audit = async {
                for _ in 0..5 {
                    let (ann, bob) = bank.transact((ann.balance(), bob.balance())).await.unwrap();
                    assert_eq!(ann + bob, 100);
                }
            };
            let transfers = [("a", &ann, &bob), ("b", &bob, &ann)].repeat(10).into_iter().map(pay);
            assert_eq!(join(join_all(transfers), audit).await.0.into_iter().find_map(Result::err), None);

            // Each may take its money only while the other has not.
            let skewed = [(&ann, &bob), (&bob, &ann)]
                .map(|(own, other)| bank.transact((other.require(50), own.withdraw(50))).into_future());
            assert_eq!(join_all(skewed).await.iter().flatten().count(), 1);
        }
        let (counter, log) = (&bank.account("counter", 0), &bank.account("log", 1));
        let increment = async |_| {
            loop {
                let read = counter.balance().await.unwrap();
                match bank.transact((counter.require(read), counter.deposit(1), log.deposit(1))).await {
                    Ok(_) => return,
                    Err(error) => assert_eq!(error.refusal(), Some(()), "{error}"),
                }
            }
        };
        join_all((0..100).map(increment)).await;
        assert_eq!(bank.transact((counter.balance(), log.balance())).await, Ok((100, 100)));
    });
}

#[test]
#[ignore = "slow"]
fn an_entity_that_is_named_twice_sees_its_own_events_rows_and_deletion() {
    for seed in [1, 2] {
        run(seed, |bank| async move {
            for (own, other) in PAIRS {
                let (ann, bob) = (bank.account("ann", own), bank.account("bob", other));
                // The state is saved in the middle of the second one.
                for round in [0, 1] {
                    let deposits = Vec::from_iter((0..60).map(|_| ann.deposit(1)));
                    let answers =
                        bank.transact((ann.tally(), deposits, bob.tally(), ann.tally())).await.unwrap();
                    assert_eq!(
                        (answers.0, answers.1[59] as u64, answers.3),
                        (2 * round + 1, 60 * round + 60, 2 * round + 2)
                    );
                }
                assert!(bank.transact((ann.close(), ann.tally(), bob.require(7))).await.is_err());
                assert_eq!(ann.statement().await, Ok(vec![1; 120]));
            }
            bank.restart_tellers().await;
            for (own, other) in PAIRS {
                let (ann, bob) = (bank.account("ann", own), bank.account("bob", other));
                assert_eq!(
                    bank.transact((ann.statement(), ann.tally(), bob.tally())).await,
                    Ok((vec![1; 120], 5, 3))
                );
                let renew = || {
                    bank.transact((
                        ann.require(120),
                        ann.close(),
                        ann.deposit(9),
                        bob.deposit(2),
                        bob.shred(),
                    ))
                };
                assert_eq!([renew().await.is_ok(), renew().await.is_ok()], [true, false]);
                assert_eq!(
                    bank.transact((ann.statement(), ann.tally(), bob.statement())).await,
                    Ok((vec![9], 1, vec![]))
                );
            }
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_key_gives_the_first_reply_although_the_handlers_would_now_answer_otherwise() {
    run(2, |bank| async move {
        for (from, to) in PAIRS {
            let (ann, bob) = (bank.funded("ann", from, 5).await, bank.account("bob", to));
            let pay = |key, cents| {
                bank.transact((bob.deposit(cents), ann.withdraw(cents))).idempotent(key).into_future()
            };
            assert_eq!(join_all([pay("one", 5), pay("one", 5)]).await, vec![Ok((5, Ok(()))); 2]);
            let refused = pay("two", 5).await;
            assert_eq!(refused.as_ref().unwrap_err().refusal(), Some(Lacks(5)));
            ann.deposit(20).await.unwrap();
            sleep(4 * SECOND).await;
            assert_eq!([pay("one", 5).await, pay("two", 5).await], [Ok((5, Ok(()))), refused]);
            assert_eq!(pay("one", 4).await, Err(TransactionError::Conflict));
            assert_eq!([pay("three", 13).await.is_ok(), pay("three", 1).await.is_ok()], [false, true]);
            assert_eq!(bank.transact((ann.balance(), bob.balance())).await, Ok((19, 6)));
        }
    });
}

#[test]
fn closed_kinds_unknown_kinds_and_limits_abort_at_any_link() {
    run(4, |bank| async move {
        let (ann, bob) = (bank.funded("ann", 0, 9).await, bank.account("bob", 1));
        let failed = |position, cause| Some(TransactionError::Failed { position, cause });
        let client = bank.client_builder("app", bank.env("app"), &["a"]).start().await.unwrap();
        client.reach_pools();
        let saving = || (Account::at(id("ann", 0)).withdraw(1), Vault::at("main").store(1));
        assert_eq!(client.transact(saving()).await.err(), failed(1, Cause::Denied));
        assert_eq!(client.transact((ann.withdraw(1), bob.deposit(1))).await, Ok((Ok(()), 1)));
        assert_eq!(bank.transact(saving()).idempotent("key").await, Ok((Ok(()), 1)));
        assert_eq!(client.transact(saving()).idempotent("key").await, Err(TransactionError::Conflict));

        let unknown = bank.transact((ann.withdraw(1), NowhereApi::at("x").knock()));
        assert_eq!(unknown.await.err(), failed(1, Cause::Unsupported));
        let keyed = bank.transact((ann.withdraw(1), NowhereApi::at("x").knock())).idempotent("other");
        assert_eq!(keyed.await, Err(AskError::unknown(Cause::Unsupported).into()));
        let echo = |bytes| bank.transact((ann.withdraw(1), bob.echo("x".repeat(bytes))));
        assert_eq!(echo(1 << 10).await.err(), failed(1, Cause::TooLarge));
        assert_eq!(echo(256 << 10).await, Err(TransactionError::TooLarge));
        assert_eq!(echo(1).idempotent("").await, Err(TransactionError::Key));
        for (count, expected) in
            [(0, Ok(vec![])), (64, Ok(vec![1; 64])), (65, Err(TransactionError::TooLarge))]
        {
            let deposits = (0..count).map(|number| bank.account(&number.to_string(), number % 4).deposit(1));
            assert_eq!(bank.transact(Vec::from_iter(deposits)).await, expected);
        }
        assert_eq!((ann.balance().await, bank.open().await), (Ok(7), vec![]));
    });
}

/// The gateway checks a token only for the entity in the path.
#[test]
fn a_call_to_one_entity_cannot_be_a_message_of_a_transaction() {
    run(1, |bank| async move {
        let tellers = bank.core().reach_pools().of_kind("account").await.unwrap();
        for message in ["Request", "Step", "Prepare", "PrepareLast", "Decision"] {
            let message = format!("synod.transactions.{message}");
            let answer = tellers.call("account", "ann", &message, vec![0xc1].into(), SECOND).await;
            assert_eq!(answer, Err(AskError::not_executed(Cause::Denied)), "{message}");
        }
    });
}
