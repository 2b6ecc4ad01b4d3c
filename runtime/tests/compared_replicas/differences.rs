//! Replicas compare their states, and take the one that the operator chooses.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::internal::replace_member;
use synod::internal::wire::json::untyped::json_of;
use synod::node::NodeOperations;
use synod::services::Outcome;
use synod::services::replicated::idempotency_tag;
use synod::services::verdict::{Absence, Verdict};
use tokio::time::sleep;

use crate::compared_replicas::bank::{
    ACCEPTED, BankCluster, BankSetup, CHECK_TIME, Command, Contents, DEADLINE, PLAIN, PLAIN_WITH_STALE_ENTRY,
    RANDOM, SERVICE, SLOW_CLONE, THREE_VOTERS, VOTERS, WITH_ACCEPTED_FEE, WITH_FEE, WITH_FIELD, run_bank,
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

/// The nodes that must not stop, because they may have the only right copy.
fn needed(verdict: &Verdict, absence: Absence) -> Vec<&'static str> {
    let reasons = |name: &str| verdict.may_stop(&[name], absence).err().unwrap_or_default().concat();
    VOTERS.into_iter().filter(|name| reasons(name).contains("only right copy")).collect()
}

#[test]
fn copies_that_differ_are_shown_and_none_is_given_up_without_the_operator() {
    run_bank(9, THREE_VOTERS, PLAIN, async |bank| {
        bank.deploy("c", WITH_FEE).await;
        bank.adopt("a").await.unwrap();
        bank.deposit(1, 10).await;
        assert!(bank.alarms().await.concat().contains("synod machine show bank --from NODE"));
        let node = bank.cluster.node("b").await;
        for (name, balance) in [("a", 10), ("b", 10), ("c", 9)] {
            let copy = node.read_machine_state("bank", name, DEADLINE).await.unwrap();
            assert_eq!(json_of(&copy.answer).unwrap()["accounts"]["balances"]["1"], balance, "{name}");
        }
        assert!(bank.await_verdict("c").await.is_err(), "a later difference also stops a deploy");
        assert!(bank.cluster.node("c").await.serving().await.is_ok());
        let mut verdict = node.verdict().await;
        assert_eq!(needed(&verdict, Absence::Temporary), VOTERS);
        assert_eq!(needed(&verdict, Absence::Permanent), VOTERS);
        verdict.allow_differing();
        assert_eq!(needed(&verdict, Absence::Temporary), NO_ALARMS);
        assert!(replace_member(&node, "a", "b").await.unwrap().concat().contains("only right copy"));
        assert_eq!(bank.back_up(&[]).await.unwrap(), ["bank"]);

        bank.adopt("a").await.unwrap();
        assert_eq!(bank.alarms().await, NO_ALARMS);
        assert_eq!(needed(&node.verdict().await, Absence::Permanent), NO_ALARMS);
        assert_eq!(bank.back_up(&[]).await.unwrap(), NO_ALARMS);
    });
}

#[test]
#[ignore = "slow"]
fn a_replica_whose_clones_are_too_slow_for_comparisons_is_reported() {
    run_bank(10, THREE_VOTERS, PLAIN, async |bank| {
        bank.deploy("c", SLOW_CLONE).await;
        for _ in 0..3 {
            bank.deposit(1, 10).await;
            // As the leader, it would pause for 16 s between checks.
            sleep(3 * CHECK_TIME).await;
        }
        let status = bank.status().await.join("\n");
        assert!(
            status.contains("c: the replica of the state machine bank is no longer compared"),
            "{status}"
        );
    });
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
#[ignore = "medium"]
fn a_changed_update_is_named_and_the_chosen_copy_outlasts_restarts() {
    run_bank(2, THREE_VOTERS, PLAIN, async |bank| {
        let order = async || {
            let (tag, command) = (idempotency_tag("order-1"), Command::Deposit(1, 10));
            bank.handle().await.execute_once(tag, &command, DEADLINE).await.unwrap()
        };
        assert_eq!(order().await, 10);
        assert_eq!(bank.alarms().await, NO_ALARMS);
        bank.deploy_differing("c", WITH_FEE).await;
        let alarms = bank.alarms().await;
        let advice = "synod machine adopt bank --from NODE";
        assert!(alarms.iter().any(|it| it.contains("the state on c") && it.contains(advice)), "{alarms:?}");
        assert!(differing(&bank).await.contains(&"c"));

        bank.adopt("c").await.unwrap();
        bank.await_ready("c").await;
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
            bank.restart("c", RANDOM);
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
        bank.deploy_differing("a", WITH_FEE).await;
        assert!(bank.alarms().await.concat().contains("before its restart"));
        let (handle, deadline) = (bank.handle().await, Duration::from_secs(3));
        assert!(handle.query(&(), deadline).await.is_err());
        let error = handle.execute(&Command::Deposit(1, 10), deadline).await.unwrap_err();
        assert!(
            error.outcome == Outcome::NotExecuted && error.to_string().contains("another state"),
            "{error}"
        );
        assert!(bank.back_up(&[]).await.is_err(), "a snapshot would keep the other state");
        bank.deploy("a", PLAIN).await;
        assert_eq!(bank.alarms().await, NO_ALARMS);
        assert_eq!(bank.deposit(1, 10).await, 20);
    });
}

#[test]
#[ignore = "medium"]
fn a_replica_with_another_update_votes_and_never_leads_for_long() {
    run_bank(11, THREE_VOTERS, PLAIN, async |bank| {
        bank.deposit(1, 10).await;
        sleep(CHECK_TIME).await;
        bank.deploy_differing("c", WITH_FEE).await;
        // Only c has the last entry, so it wins the next election.
        bank.cluster.kill("b");
        assert_eq!(bank.deposit(1, 10).await, 20);
        bank.cluster.kill("a");
        bank.restart("b", PLAIN);
        assert_eq!(bank.deposit(1, 10).await, 30);
        sleep(CHECK_TIME).await;
        bank.await_ready("b").await;
        bank.deploy("c", PLAIN).await;
    });
}

#[test]
fn an_acknowledgement_admits_one_change_of_update_and_is_needed_only_once() {
    run_bank(12, BankSetup { nodes: &["a"], voters: &["a"], ..THREE_VOTERS }, PLAIN, async |bank| {
        bank.deposit(1, 10).await;
        sleep(CHECK_TIME).await;
        let reason = bank.deploy_differing("a", WITH_FEE).await;
        ACCEPTED.set(reason.split('"').nth(1).expect("it has the entry").to_owned().leak());
        bank.deploy("a", WITH_ACCEPTED_FEE).await;
        assert_eq!(bank.deposit(1, 10).await, 18);
        assert_eq!(bank.alarms().await, NO_ALARMS);
        bank.deploy("a", WITH_FEE).await;
        assert_eq!(bank.deposit(1, 10).await, 27);
        sleep(CHECK_TIME).await;
        assert_ne!(bank.deploy_differing("a", PLAIN).await, reason, "the next change has its own entry");
        assert_ne!(bank.deploy_differing("a", PLAIN_WITH_STALE_ENTRY).await, reason);
    });
}

#[test]
#[ignore = "medium"]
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
        bank.restart("c", PLAIN);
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
        let error = node.read_machine_state("bank", "a", DEADLINE).await.unwrap_err().to_string();
        assert!(error.contains("at most 8 MiB"), "{error}");
        assert_eq!(bank.deposit(1, 10).await, 10);
    });
}
