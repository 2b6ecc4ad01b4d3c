//! Wrong clocks and absent members, and what operators see of them.

use futures_util::future::join_all;
use synod::prelude::*;
use synod::services::verdict::Absence;
use synod_bft::ByzantineNode;

use crate::counter::{Add, Counter};
use crate::world::{DEADLINE, FOUNDERS, GROUP, WALLET, World, count, founding, key, roster_of, run, until};

async fn expect_status(world: &World, name: &str, words: &str) {
    until(words, async || world.member(name).status().await.problems.concat().contains(words)).await;
}

#[test]
#[ignore = "slow"]
fn a_key_opens_sessions_after_one_from_a_wrong_clock_has_expired() {
    run(1, async |world| {
        world.start_all(&FOUNDERS).await;
        world.set_clock_ahead(WALLET, 86_400);
        count(&world.wallet().await, 0, 1).await;
        world.set_clock_ahead(WALLET, 0);
        // The group keeps 1,024 sessions of a key.
        for handles in [256, 256, 256, 256, 1] {
            let clients =
                (0..handles).map(|_| world.node(WALLET).byzantine_client::<Counter>(GROUP, founding(WALLET)));
            join_all(clients.map(async |it| it.unwrap().execute(&Add(1), DEADLINE).await.unwrap())).await;
        }
    });
}

#[test]
fn no_member_may_stop_while_the_clock_of_another_is_wrong() {
    run(2, async |world| {
        join_all(FOUNDERS.map(async |name| Cluster::found(&world.boot(name).await, FOUNDERS).await.unwrap()))
            .await;
        join_all(FOUNDERS.map(|name| world.host(name, founding(name), Counter::default()))).await;
        let may_stop =
            async |name| world.node("n1").verdict().await.may_stop(&[name], Absence::Temporary).is_ok();
        until("n2 may stop", async || may_stop("n2").await).await;
        world.set_clock_ahead("n4", 20);
        world.expect_problem("n4", "clock differs from the other members' by 20 s").await;
        expect_status(&world, "n1", "the clock of n4 differs by 20 s").await;
        assert!(!may_stop("n2").await && may_stop("n4").await);
        world.set_clock_ahead("n4", 0);
        until("n2 may stop again", async || may_stop("n2").await).await;
        world.kill("n2");
        count(&world.wallet().await, 0, 1).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_dead_or_wiped_member_is_reported_and_learns_of_its_replacement() {
    run(3, async |world| {
        world.start_all(&FOUNDERS).await;
        count(&world.wallet().await, 0, 3).await;
        world.lose_disk("n4");
        expect_status(&world, "n1", "n4 does not answer").await;
        world.start_all(&["n4"]).await;
        expect_status(&world, "n1", "n4 does not vote").await;
        let next = roster_of(&FOUNDERS).member("n4", key("n4-second").public_key());
        for name in &FOUNDERS[..3] {
            world.member(name).approve(&next, DEADLINE).await.unwrap();
        }
        expect_status(&world, "n4", "lists another key for this node").await;
        world.kill("n4");
        world.start("n4", founding("n4-second")).await;
        until("n4 is ready", async || world.node("n4").readiness().await.is_ok()).await;
        assert_eq!(world.member("n4").query_stale(crate::counter::Total).0, 3);
        until("all is well", async || world.member("n1").status().await.problems.is_empty()).await;
    });
}
