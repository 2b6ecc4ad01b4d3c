//! Replicas compare their states, and take the one that the operator chooses.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::services::replicated::idempotency_tag;
use tokio::time::sleep;

use crate::compared_replicas::bank::{
    BankCluster, BankSetup, CHECK_TIME, Command, Contents, DEADLINE, PLAIN, RANDOM, SERVICE, THREE_VOTERS,
    VOTERS, WITH_FEE, WITH_FIELD, run_bank,
};

const NO_ALARMS: [&str; 0] = [];

/// The nodes whose metric shows a difference.
async fn differing(bank: &BankCluster) -> Vec<&'static str> {
    let mut names = Vec::new();
    for name in VOTERS {
        let node = bank.cluster.node(name).await;
        node.metrics().refresh().await;
        let line = format!("synod_service_differs{{service=\"{SERVICE}\"}} 1");
        names.extend(node.metrics().render().contains(&line).then_some(name));
    }
    names
}

#[test]
fn neither_the_order_of_a_map_nor_a_new_field_is_a_difference_and_an_idle_log_rests() {
    run_bank(1, BankSetup { snapshot_entries: 8, ..THREE_VOTERS }, PLAIN, async |bank| {
        for account in 0..20 {
            bank.deposit(account, 10).await;
        }
        assert_eq!(bank.alarms().await, NO_ALARMS);
        bank.deploy("b", WITH_FIELD).await;
        assert_eq!(bank.alarms().await, NO_ALARMS);
        let before = bank.index().await;
        bank.deposit(1, 10).await;
        assert_eq!(bank.alarms().await, NO_ALARMS);
        sleep(CHECK_TIME).await;
        assert_eq!(bank.index().await, before + 3, "the command, and one check of two entries");
    });
}

#[test]
fn a_changed_update_is_named_and_the_chosen_copy_outlasts_restarts() {
    run_bank(2, THREE_VOTERS, PLAIN, async |bank| {
        let order = async || {
            let (tag, command) = (idempotency_tag("order-1"), Command::Deposit(1, 10));
            bank.handle().await.execute_once(tag, &command, DEADLINE).await.unwrap()
        };
        assert_eq!(order().await, 10);
        assert_eq!(bank.alarms().await, NO_ALARMS);
        bank.deploy("c", WITH_FEE).await;
        let alarms = bank.alarms().await;
        let advice = "synod machine adopt bank --from NODE";
        assert!(alarms.iter().any(|it| it.contains("the state on c") && it.contains(advice)), "{alarms:?}");
        assert!(differing(&bank).await.contains(&"c"));

        bank.adopt("c").await.unwrap();
        assert_eq!(bank.alarms().await, NO_ALARMS);
        assert_eq!(differing(&bank).await, NO_ALARMS);
        VOTERS.iter().for_each(|name| bank.restart(name, PLAIN));
        assert_eq!(order().await, 9, "a retry gets the reply that fits the adopted state");
        assert_eq!(bank.alarms().await, NO_ALARMS);
        let adopted: Contents = ([(1, 9)].into(), [1].into());
        assert_eq!(Vec::from_iter(bank.states().await), [adopted]);
    });
}

#[test]
#[ignore = "slow"]
fn a_replica_that_is_down_takes_the_adopted_state_from_the_log_or_a_snapshot() {
    for snapshot_entries in [10_000, 1] {
        run_bank(8, BankSetup { snapshot_entries, ..THREE_VOTERS }, RANDOM, async |bank| {
            bank.deposit(1, 10).await;
            assert_eq!(bank.states().await.len(), 3);
            bank.cluster.kill("c");
            bank.adopt("b").await.unwrap();
            bank.deploy("c", RANDOM).await;
            assert_eq!(bank.alarms().await, NO_ALARMS);
            assert_eq!(bank.states().await.len(), 1);
        });
    }
}

#[test]
fn a_lone_replica_notices_that_its_replay_gives_another_state() {
    run_bank(3, BankSetup { nodes: &["a"], voters: &["a"], ..THREE_VOTERS }, PLAIN, async |bank| {
        bank.deposit(1, 10).await;
        assert_eq!(bank.alarms().await, NO_ALARMS);
        bank.deploy("a", WITH_FEE).await;
        assert!(bank.alarms().await.concat().contains("before its restart"));
        bank.deploy("a", PLAIN).await;
        bank.adopt("a").await.unwrap();
        assert_eq!(bank.alarms().await, NO_ALARMS);
        assert_eq!(bank.deposit(1, 10).await, 20);
    });
}

#[test]
fn a_restart_from_a_snapshot_does_not_hide_a_difference_in_an_idle_group() {
    let setup =
        BankSetup { snapshot_interval: Duration::from_micros(1), keep_entries: 1_000, ..THREE_VOTERS };
    run_bank(4, setup, PLAIN, async |bank| {
        bank.deploy("c", RANDOM).await;
        bank.adopt("a").await.unwrap();
        bank.deposit(1, 10).await;
        bank.deposit(1, 10).await;
        sleep(CHECK_TIME).await;
        assert_eq!(differing(&bank).await, ["c"]);
        bank.deploy("c", PLAIN).await;
        sleep(CHECK_TIME).await;
        let reported = differing(&bank).await;
        assert_eq!(bank.states().await.len(), 2, "the snapshot has kept the other state");
        assert_eq!(reported, ["c"]);
    });
}

#[test]
fn an_adoption_under_load_loses_no_command() {
    run_bank(5, THREE_VOTERS, PLAIN, async |bank| {
        let (bank, is_over) = (&bank, &Cell::new(false));
        let clients = join_all((0..4).map(|account| async move {
            let (handle, mut balance) = (bank.handle().await, 0);
            while !is_over.get() {
                balance += 1;
                assert_eq!(handle.execute(&Command::Deposit(account, 1), DEADLINE).await, Ok(balance));
            }
        }));
        let operator = async {
            for name in VOTERS {
                sleep(Duration::from_millis(20)).await;
                bank.adopt(name).await.unwrap();
            }
            is_over.set(true);
        };
        join(clients, operator).await;
        assert_eq!(bank.states().await.len(), 1);
    });
}

#[test]
fn nothing_is_compared_or_adopted_before_an_upgrade_is_finished() {
    run_bank(6, BankSetup { outdated: "c", ..THREE_VOTERS }, RANDOM, async |bank| {
        bank.deposit(1, 10).await;
        let before = bank.index().await;
        assert_eq!(bank.alarms().await, NO_ALARMS);
        assert!(bank.adopt("a").await.unwrap_err().to_string().contains("synod upgrade finish"));
        assert_eq!(bank.index().await, before);
        bank.deploy("c", RANDOM).await;
        sleep(Duration::from_secs(5)).await;
        bank.cluster.node("a").await.finish_upgrade().await.unwrap();
        assert_ne!(bank.alarms().await, NO_ALARMS);
    });
}

#[test]
fn a_refused_adoption_names_its_cause() {
    run_bank(7, BankSetup { nodes: &["a", "b"], voters: &["a"], ..THREE_VOTERS }, PLAIN, async |bank| {
        bank.handle().await.execute(&Command::Pad(8 << 20), DEADLINE).await.unwrap();
        let node = bank.cluster.node("b").await;
        for (name, from, cause) in [
            ("typo", "a", "called typo"),
            ("bank", "typo", "typo is no member"),
            ("bank", "b", "b has no vote"),
            ("bank", "a", "take a backup"),
        ] {
            let error = node.adopt_machine_state(name, from, DEADLINE).await.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
        assert_eq!(bank.deposit(1, 10).await, 10);
    });
}
