//! Transactions and calls that share a queue with unanswered ones.

use futures_util::future::join;
use tokio::time::{Instant, sleep};

use super::accounts::{SECOND, run};
use crate::entities::world::NAMES;
use crate::sim_nodes::named;

/// The three transactions begin in one shard. The last two also share the queue of their prepares.
#[test]
fn a_transaction_waits_neither_for_an_earlier_chain_nor_for_its_prepare() {
    run(1, |bank| async move {
        let pay = async |from: &str, to: &str, delay_ms: u32| {
            sleep(delay_ms * SECOND / 1_000).await;
            let began = Instant::now();
            bank.transact((bank.account(from, 0).deposit(-1), bank.account(to, 1).deposit(1))).await.unwrap();
            began.elapsed()
        };
        let save = async || {
            let (ann, bob) = (bank.account("ann", 0), bank.account("bob", 1));
            bank.transact((ann.deposit(-1), bob.deposit(-1), bank.vault().store(2))).await.unwrap();
        };
        for _ in 0..5 {
            save().await;
            pay("cat", "dan", 200).await;
        }
        NAMES.iter().for_each(|name| bank.simulation.distance(&named(name), &named("far"), SECOND / 14));
        let ((), (locked, free)) = join(save(), join(pay("eve", "bob", 20), pay("cat", "dan", 40))).await;
        assert!(locked > SECOND / 10 && free < SECOND / 20, "{locked:?}, {free:?}");
    });
}
