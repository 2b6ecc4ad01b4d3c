//! Transactions as steps of workflows, during an upgrade, and in the test kit.

use futures_util::future::join;
use synod::prelude::*;
use synod::services::entities::{
    TestEntity, TestTransaction, TransactionError, WorkflowError, WorkflowStatus,
};
use tokio::time::sleep;

use super::accounts::{Account, AccountDouble, Lacks, SECOND, Vault, id, run};
use crate::sim_nodes::named;

const REFUSED: &str = "the transaction is aborted: message 0 was refused with 1";

#[test]
#[ignore = "slow"]
fn a_step_takes_effect_once_and_a_cancel_waits_for_its_result() {
    run(2, |bank| async move {
        let ann = bank.funded("ann", 0, 20).await;
        assert_eq!(ann.save(21).run("too much").await, Ok(Some(REFUSED.to_owned())));
        let Err(WorkflowError::Failed(error)) = ann.save(13).run("panics").await else { panic!("it fails") };
        assert!(
            error.reason().ends_with("message 1 failed: panicked") && error.outcome() == Outcome::NotExecuted
        );

        bank.kill("far");
        let doubling = ann.double().start("double").await.unwrap();
        let clerk = bank.core().entities_of::<Account>().unwrap().get(format!("clerk of {}", id("ann", 0)));
        let saving = clerk.save(5).start("save").await.unwrap();
        sleep(SECOND).await;
        saving.cancel().await.unwrap();
        bank.restart_tellers().await;
        sleep(4 * SECOND).await;
        bank.start("far").await;
        assert_eq!(join(saving.result(), doubling.result()).await, (Ok(None), Ok(())));
        assert_eq!(bank.transact((ann.statement(), bank.vault().store(0))).await, Ok((vec![20, -5, 15], 5)));
    });
}

#[test]
#[ignore = "medium"]
fn a_workflow_that_a_transaction_starts_is_found_at_once() {
    run(1, |bank| async move {
        for (one, other) in [("a", "b"), ("a", "c"), ("b", "c")] {
            bank.simulation.distance(&named(one), &named(other), SECOND / 100);
        }
        let ann = bank.funded("ann", 0, 20).await;
        bank.transact((ann.begin_doubling(), bank.vault().store(1))).await.unwrap();
        assert_eq!(ann.workflow::<AccountDouble>("double").result().await, Ok(()));
        assert_eq!(ann.balance().await, Ok(40));

        // This shard cannot tell whether the deciding one has committed.
        let bob = bank.funded("bob", 0, 20).await;
        let _undecided = bank.stall(bob.begin_doubling(), 1).await;
        let doubling = bob.workflow::<AccountDouble>("double");
        assert_eq!(tokio::time::timeout(SECOND, doubling.result()).await.ok(), None);
    });
}

#[test]
#[ignore = "medium"]
fn a_change_of_a_workflow_waits_for_a_lock() {
    run(1, |bank| async move {
        let ann = bank.funded("ann", 0, 20).await;
        let doubling = ann.double().start("double").await.unwrap();
        let stalled = bank.stall(ann.withdraw(5), 13).await;
        sleep(2 * SECOND).await;
        bank.start("far").await;
        assert_eq!((stalled.await.unwrap().is_ok(), doubling.result().await), (false, Ok(())));
        assert_eq!(ann.statement().await, Ok(vec![20, 20]));
    });
}

#[test]
fn the_test_kit_commits_all_or_nothing() {
    let (mut ann, mut vault) = (TestEntity::<Account>::new("ann"), TestEntity::<Vault>::new("main"));
    ann.call(|it| it.deposit(9)).unwrap();
    let mut save = |cents| {
        let account = Account::at("ann");
        let messages = (
            Vault::at("main").store(cents),
            account.tally(),
            account.give("bob", 1),
            account.withdraw(cents),
        );
        TestTransaction::new().with(&mut ann).with(&mut vault).run(messages)
    };
    assert_eq!(save(10).unwrap_err().refusal(), Some(Lacks(1)));
    assert_eq!(save(4), Ok((4, 1, (), Ok(()))));
    assert_eq!((ann.take_events(), ann.take_sent().len(), vault.take_events()), (vec![9, -4], 1, vec![4]));

    let mut flow = ann.start(|it| it.save(5));
    flow.transact("move", TestTransaction::new().with(&mut vault));
    flow.restart();
    flow.advance(3 * SECOND).unwrap();
    assert_eq!(
        (flow.status(), flow.entity().take_events(), vault.state().cents),
        (WorkflowStatus::Done(None), vec![-5], 9)
    );

    let mut flow = TestEntity::<Account>::new("bob").start(|it| it.save(5));
    flow.transact_unavailable("move");
    flow.advance(3 * SECOND).unwrap();
    assert_eq!(flow.status(), WorkflowStatus::Done(Some(TransactionError::Unavailable.to_string())));
}
