//! The behaviour of each level on the two sides of a partition, and after it.

use synod::services::Outcome;
use synod_store::{Conflicts, Level, NodeStores, StoreCause, StoreContext, StoreDefinition};

use crate::world::{FIVE, THREE, create, run, seconds, store, stores, until, values};

#[test]
#[ignore = "slow"]
fn both_sides_of_five_nodes_write_and_agree_afterwards() {
    run(1, &FIVE, async |cluster| {
        let (a, e) = (cluster.node("a").await, cluster.node("e").await);
        create(&a, 5, &Level::ALL).await;
        for level in Level::ALL {
            store(&e, level).write("cart", &"old".to_owned()).await.unwrap();
            store(&e, level).sync().await.unwrap();
        }
        cluster.partition(&["c", "e"]);
        // The view has them down by then.
        cluster.sleep(seconds(8)).await;
        for level in [Level::Causal, Level::Eventual] {
            store(&a, level).write("cart", &"left".to_owned()).await.unwrap();
            store(&e, level).write("cart", &"right".to_owned()).await.unwrap();
            assert_eq!(store(&a, level).sync().await.unwrap().missed, ["c", "e"], "{level}");
        }
        let strong = async |node| {
            store(node, Level::Strong).write("cart", &"left".to_owned()).timeout(seconds(1)).await
        };
        assert!(strong(&a).await.is_ok() && strong(&e).await.is_err());
        let quorum = async |node| store(node, Level::Quorum).read("cart").timeout(seconds(1)).await;
        let failures: Vec<_> =
            [quorum(&a).await, quorum(&e).await].into_iter().filter_map(Result::err).collect();
        assert!(
            matches!(&failures[..], [it] if matches!(it.cause, StoreCause::TooFewReplicas { needed: 2, .. })),
            "{failures:?}"
        );

        cluster.heal();
        for level in [Level::Causal, Level::Eventual] {
            until("all are reached", async || {
                store(&a, level).sync().await.is_ok_and(|it| it.missed.is_empty())
            })
            .await;
            for name in FIVE {
                assert_eq!(
                    values(&cluster.node(name).await, level, "cart").await,
                    ["left", "right"],
                    "{level} {name}"
                );
            }
            let merging = store(&e, level).merging(|one, other| one.max(other));
            let read = merging.read("cart").await.unwrap();
            assert_eq!(read.values, ["right"]);
            merging.write("cart", &read.values[0]).context(&read.context).await.unwrap();
            merging.sync().await.unwrap();
            assert_eq!(values(&a, level, "cart").await, ["right"]);
        }
    });
}

#[test]
fn a_causal_context_waits_for_its_writes_and_a_failed_write_tells_its_replicas() {
    run(2, &THREE, async |cluster| {
        let (a, c) = (cluster.node("a").await, cluster.node("c").await);
        create(&a, 3, &[Level::Causal, Level::Quorum]).await;
        let latest = StoreDefinition::new(Level::Eventual).conflicts(Conflicts::LastWriterWins);
        stores(&c).create("latest", latest).await.unwrap();
        let (here, there, text) = (store(&a, Level::Causal), store(&c, Level::Causal), "text".to_owned());
        here.write("comment", &"first".to_owned()).w(3).await.unwrap();
        cluster.partition(&["c"]);
        let nothing = StoreContext::default();
        let error = store(&a, Level::Quorum)
            .write("key", &text)
            .context(&nothing)
            .w(3)
            .timeout(seconds(1))
            .await
            .unwrap_err();
        assert_eq!(
            (error.cause, error.outcome),
            (StoreCause::TooFewReplicas { answered: 2, needed: 3 }, Outcome::Unknown)
        );
        let token = here.write("photo", &text).await.unwrap();
        for error in [
            there.read("comment").context(&token).timeout(seconds(1)).await.unwrap_err(),
            there.write("comment", &text).context(&token).timeout(seconds(1)).await.unwrap_err(),
            there
                .write("comment", &text)
                .context(&nothing)
                .after(&token)
                .timeout(seconds(1))
                .await
                .unwrap_err(),
        ] {
            assert_eq!((error.cause, error.outcome), (StoreCause::Behind, Outcome::NotExecuted));
        }
        for (node, value) in [(&a, 1), (&c, 2)] {
            node.store::<u8>("latest").unwrap().write("key", &value).await.unwrap();
        }

        cluster.heal();
        there.write("comment", &text).context(&token).timeout(seconds(30)).await.unwrap();
        assert_eq!(values(&c, Level::Causal, "photo").await, ["text"]);
        assert_eq!(
            values(&c, Level::Causal, "comment").await,
            ["text"],
            "a token of another key replaces too"
        );
        let latest = a.store::<u8>("latest").unwrap();
        assert_eq!(latest.read("key").r(3).timeout(seconds(30)).await.unwrap().values, [2]);
    });
}
