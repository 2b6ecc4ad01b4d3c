//! A group in a backup of its cluster.

use futures_util::future::join_all;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod_bft::{ByzantineNode, Lie, Participant};
use tokio::time::sleep;

use crate::counter::{Add, Counter, Total};
use crate::sim_nodes::named;
use crate::world::{DEADLINE, FOUNDERS, GROUP, SECOND, WALLET, World, count, key, roster_of, run, until};

fn of(incarnation: u64, name: &str) -> Participant {
    roster_of(&FOUNDERS).incarnation(incarnation).with_key(key(name))
}

/// Starts the nodes as a cluster, and the members of `hosting`.
async fn found(world: &World, incarnation: u64, hosting: &[&str]) {
    join_all(FOUNDERS.map(async |name| Cluster::found(&world.boot(name).await, FOUNDERS).await.unwrap()))
        .await;
    for name in hosting {
        world.host(name, of(incarnation, name).key_is_unused(), Counter::default()).await;
    }
}

async fn restore(world: &World, file: &[u8]) {
    FOUNDERS.into_iter().for_each(|name| world.lose_disk(name));
    for name in FOUNDERS.map(named) {
        let env = world.simulation.boot(&name);
        synod::sim::restore(&env, (&name, &FOUNDERS.map(named)), file, &RestoreOptions::default())
            .await
            .unwrap();
        world.simulation.kill(&name);
    }
}

#[test]
fn a_restore_begins_a_new_incarnation_with_everything_that_was_acknowledged() {
    run(1, async |world| {
        found(&world, 0, &FOUNDERS).await;
        let (wallet, tag) = (world.wallet().await, idempotency_tag("first"));
        assert_eq!(wallet.execute_once(tag, &Add(1), DEADLINE).await, Ok(1));
        let (_, index) = wallet.query(&Total, DEADLINE).await.unwrap();
        // The node that takes the backup has missed the last commands, and its member cannot fetch them.
        world.kill("n1");
        count(&wallet, 1, 4).await;
        Cluster::found(&world.boot("n1").await, FOUNDERS).await.unwrap();
        world.host("n1", of(0, "n1").lying(Lie::Silent), Counter::default()).await;
        sleep(5 * SECOND).await;
        let (mut backup, mut file) =
            (world.node("n1").backup_all(ClusterBackupOptions::default()).await.unwrap(), Vec::new());
        while let Some(piece) = backup.next().await.unwrap() {
            file.extend_from_slice(&piece);
        }
        count(&wallet, 5, 1).await;

        restore(&world, &file).await;
        found(&world, 0, &FOUNDERS).await;
        world.expect_problem("n1", "an `incarnation` above").await;
        FOUNDERS.into_iter().for_each(|name| world.kill(name));

        // A founder that comes late still finds its part.
        found(&world, 1, &FOUNDERS[..3]).await;
        let restored = world.node(WALLET).byzantine_client::<Counter>(GROUP, of(1, WALLET)).unwrap();
        let (total, later) = restored.query(&Total, DEADLINE).await.unwrap();
        assert!(total == 5 && later.0 > index.0 + 4, "{total} at {later}");
        assert!(wallet.execute(&Add(1), 5 * SECOND).await.is_err(), "old signatures do not count");
        sleep(15 * SECOND).await;
        world.host("n4", of(1, "n4"), Counter::default()).await;
        world.expect_total(&FOUNDERS, 5).await;
        let digests =
            join_all(FOUNDERS.map(async |name| world.member(name).status().await.restored_from)).await;
        assert!(digests.iter().all(|digest| digest.is_some() && *digest == digests[0]), "{digests:?}");
        until("the part is deleted", async || world.node("n1").problems().await.is_empty()).await;

        FOUNDERS.into_iter().for_each(|name| world.kill(name));
        found(&world, 1, &FOUNDERS).await;
        assert_eq!(restored.execute_once(tag, &Add(1), DEADLINE).await, Ok(1));
        count(&restored, 5, 1).await;
    });
}
