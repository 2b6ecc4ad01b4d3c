//! Lost disks, and changes of members and clients.

use std::path::Path;

use synod::internal::storage::{read_page, write_page};
use synod::prelude::Outcome;
use synod::sim::Medium;
use synod_bft::{BftCause, ByzantineNode, Roster};
use tokio::time::sleep;

use crate::counter::{Add, Counter};
use crate::sim_nodes::named;
use crate::world::{
    DEADLINE, FOUNDERS, GROUP, SECOND, WALLET, World, count, founding, key, roster_of, run, run_on, until,
};

async fn approve(world: &World, names: &[&str], next: &Roster) {
    for name in names {
        world.member(name).approve(next, DEADLINE).await.unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn a_member_on_an_empty_disk_votes_only_with_a_new_key() {
    run(1, async |world| {
        world.start_all(&FOUNDERS).await;
        let wallet = world.wallet().await;
        count(&wallet, 0, 3).await;
        // The proof is on the others' disks. Without them, the member waits.
        FOUNDERS.into_iter().for_each(|name| world.kill(name));
        world.lose_disk("n1");
        world.start_all(&["n1"]).await;
        sleep(10 * SECOND).await;
        world.expect_problem("n1", "waits until the other members").await;
        world.start_all(&FOUNDERS[1..]).await;
        world.expect_problem("n1", "its key was used with another disk").await;
        assert!(world.node("n1").readiness().await.is_err() && !world.member("n1").status().await.votes);
        count(&wallet, 3, 3).await;

        world.kill("n1");
        world.start("n1", founding("n1-second")).await;
        world.expect_problem("n1", "not listed yet").await;
        approve(&world, &FOUNDERS[1..], &roster_of(&FOUNDERS).member("n1", key("n1-second").public_key()))
            .await;
        world.expect_total(&["n1"], 6).await;
        world.kill("n4");
        count(&wallet, 6, 3).await;
        assert_eq!(world.node("n1").problems().await, []);
        assert_eq!(world.member("n2").evidence().await, Ok(Vec::new()));
    });
}

#[test]
fn a_member_that_was_down_at_the_founding_learns_the_claims_of_the_others() {
    run(2, async |world| {
        world.start_unused(&FOUNDERS[..3]).await;
        count(&world.wallet().await, 0, 1).await;
        world.start_all(&["n4"]).await;
        sleep(5 * SECOND).await;
        // Three disks are lost at once, and the only witness answers late.
        for name in &FOUNDERS[..3] {
            world.lose_disk(name);
            world.simulation.distance(&named("n4"), &named(name), SECOND / 20);
        }
        world.start_unused(&FOUNDERS[..3]).await;
        for name in &FOUNDERS[..3] {
            world.expect_problem(name, "as n4 has proved").await;
        }
    });
}

#[test]
fn a_key_does_not_vote_again_while_its_only_honest_witness_is_absent() {
    run(5, async |world| {
        world.start_unused(&FOUNDERS[..3]).await;
        count(&world.wallet().await, 0, 1).await;
        // n4 has never seen the claim of n1. n3 denies it, as a liar would.
        world.kill("n2");
        ["n1", "n3"].into_iter().for_each(|name| world.lose_disk(name));
        world.start_all(&["n1", "n3", "n4"]).await;
        sleep(DEADLINE).await;
        world.expect_problem("n1", "start n2 with the same roster. Only if this key has never voted").await;
        assert!(!world.member("n1").status().await.votes);
        world.start_all(&["n2"]).await;
        world.expect_problem("n1", "as n2 has proved").await;
    });
}

#[test]
fn a_member_whose_log_was_replaced_needs_no_witness_to_stop() {
    run(7, async |world| {
        world.start_all(&FOUNDERS).await;
        count(&world.wallet().await, 0, 1).await;
        let (path, env) = (Path::new("bft.counter.claims"), world.node("n1").env().clone());
        let page = env
            .on_disk("bft", move |disk| read_page(disk, path, usize::MAX))
            .await
            .unwrap()
            .flatten()
            .unwrap();
        FOUNDERS.into_iter().for_each(|name| world.lose_disk(name));
        let env = world.boot("n1").await.env().clone();
        env.on_disk("bft", move |disk| write_page(disk, path, &page)).await.unwrap();
        world.host("n1", founding("n1"), Counter::default()).await;
        world.expect_problem("n1", "as this node's directory has proved").await;
    });
}

#[test]
fn an_approval_can_be_withdrawn_and_is_refused_if_the_group_would_stop() {
    run(6, async |world| {
        world.start_all(&FOUNDERS).await;
        let (wallet, first) = (world.wallet().await, roster_of(&FOUNDERS));
        count(&wallet, 0, 1).await;
        let next = first.clone().member("n1", key("n1-second").public_key());
        let mistyped = next.clone().member("n3", key("other").public_key());
        let error = world.member("n2").approve(&mistyped, DEADLINE).await.unwrap_err();
        assert!(
            error.outcome == Outcome::NotExecuted && error.to_string().contains("n1, n3 do not"),
            "{error}"
        );

        approve(&world, &["n1", "n2"], &next).await;
        approve(&world, &["n2"], &first).await;
        approve(&world, &["n3"], &next).await;
        let status = world.member("n3").status().await;
        assert_eq!((status.epoch, status.approvals), (0, 2));
        assert!(status.approved.keys().eq(["n1", "n3"]), "{status:?}");
        approve(&world, &["n4"], &next).await;
        assert_eq!(world.member("n4").status().await.epoch, 1);

        world.expect_problem("n1", "lists another key for this node").await;
        world.kill("n1");
        world.start("n1", founding("n1-second")).await;
        until("n1 votes", async || world.member("n1").status().await.votes).await;
        world.kill("n2");
        count(&wallet, 1, 2).await;
    });
}

#[test]
#[ignore = "slow"]
fn all_members_are_replaced_and_a_client_with_the_first_roster_follows() {
    let all = ["n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8"];
    run_on(Medium::Memory, 3, &all, async |world| {
        world.start_all(&all).await;
        let wallet = world.wallet().await;
        count(&wallet, 0, 2).await;
        let second = roster_of(&all[2..6]);
        approve(&world, &all[..2], &second).await;
        count(&wallet, 2, 1).await;
        let status = world.member("n2").status().await;
        assert_eq!((status.epoch, status.approvals), (0, 2), "two approvals are too few");
        approve(&world, &all[2..4], &second).await;
        world.expect_total(&all[4..6], 3).await;
        count(&wallet, 3, 1).await;

        let third = roster_of(&all[4..]).client("late", key("late").public_key());
        let late = world.node(WALLET).byzantine_client::<Counter>(GROUP, founding("late")).unwrap();
        assert_eq!(late.execute(&Add(1), DEADLINE).await.unwrap_err().cause, BftCause::NotListed);
        approve(&world, &all[3..6], &third).await;
        world.expect_total(&all[4..], 4).await;
        all[..5].iter().for_each(|name| world.kill(name));
        count(&wallet, 4, 1).await;
        count(&late, 5, 1).await;
        let fresh = world.node(WALLET).byzantine_client::<Counter>(GROUP, founding(WALLET)).unwrap();
        count(&fresh, 6, 1).await;

        world.kill("n8");
        world.start_all(&["n8"]).await;
        count(&wallet, 7, 1).await;
        until("the third epoch", async || world.member("n8").status().await.epoch == 2).await;
    });
}

#[test]
fn a_start_with_the_wrong_roster_key_or_name_is_refused() {
    run(4, async |world| {
        world.start_all(&FOUNDERS).await;
        count(&world.wallet().await, 0, 1).await;
        world.kill("n1");
        let node = world.boot("n1").await;
        for (name, participant, words) in [
            (GROUP, roster_of(&FOUNDERS[..3]).with_key(key("n1")), "3f + 1"),
            (GROUP, founding("n2"), "lists the key of n1 for n2"),
            (GROUP, roster_of(&FOUNDERS).incarnation(1).with_key(key("n1")), "founded with another roster"),
            ("../x", founding("n1"), "is no name"),
        ] {
            let error = node.byzantine(name, participant, Counter::default()).await.unwrap_err();
            assert!(error.to_string().contains(words), "{error}");
        }
        world.host("n1", founding("n1"), Counter::default()).await;
        assert!(node.byzantine(GROUP, founding("n1"), Counter::default()).await.is_err());
        world.expect_total(&["n1"], 1).await;
    });
}
