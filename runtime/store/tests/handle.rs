//! The handle on a calm cluster: contexts, siblings, limits and refusals.

use bytes::Bytes;
use synod::services::Outcome;
use synod_store::{Conflicts, Level, NodeStores, StoreCause, StoreContext, StoreDefinition, StoreError};

use crate::world::{AVAILABLE, THREE, create, run, store, stores, until, values};

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, StoreError>, words: &str) {
    let error = result.unwrap_err();
    assert!(error.to_string().contains(words) && error.outcome == Outcome::NotExecuted, "{words}: {error:?}");
}

#[test]
#[ignore = "slow"]
fn every_level_reads_writes_and_deletes_at_a_node_without_a_vote() {
    run(1, &["a", "b", "c", "d", "diskless", "old"], async |cluster| {
        let (d, diskless) = (cluster.node("d").await, cluster.node("diskless").await);
        create(&d, 6, &Level::ALL).await;
        let [one, two, three] = ["one", "two", "three"].map(str::to_owned);
        for level in Level::ALL {
            let store = store(&d, level);
            let first = store.write("key", &one).await.unwrap();
            store.write("key", &two).context(&first).await.unwrap();
            let late = store.write("key", &three).context(&first).await;
            store.sync().await.unwrap();
            if level == Level::Strong {
                assert_eq!(late.unwrap_err().cause, StoreCause::Outdated);
                assert_eq!(
                    store.delete("key").context(&first).await.unwrap_err().cause,
                    StoreCause::Outdated
                );
                assert_eq!(values(&diskless, level, "key").await, ["two"]);
            } else {
                assert_eq!(values(&d, level, "key").await, ["three", "two"], "{level}");
                assert_refused(
                    diskless.store::<String>(level.as_str()).unwrap().read("key").await,
                    "no directory",
                );
                let report = stores(&d).report(level.as_str()).await.unwrap();
                assert!(report.nodes.keys().eq(["a", "b", "c", "d"]), "{report:?}");
            }
            store.delete("key").await.unwrap();
            store.sync().await.unwrap();
            let read = store.read("key").await.unwrap();
            assert!(read.values.is_empty(), "{level}");
            store.write("key", &one).context(&read.context).await.unwrap();
        }
        assert_refused(cluster.node("old").await.store::<u8>("quorum"), "add `.feature::<Stores>()`");
        assert_eq!((diskless.readiness().await, d.problems().await), (Ok(()), Vec::new()));
        assert_eq!(d.statuses().await["stores"]["quorum"]["state"], "ready");
        let line = r#"synod_store_requests_total{store="strong",operation="write",outcome="not_executed"} 2"#;
        assert!(d.metrics().render().contains(line));
        let line = r#"synod_store_records{store="causal",kind="key"} 1"#;
        until(line, async || d.metrics().render().contains(line)).await;
    });
}

#[test]
fn bad_requests_and_definitions_are_refused() {
    run(2, &THREE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 3, &Level::ALL).await;
        let (stores, quorum, text) = (stores(&a), StoreDefinition::new(Level::Quorum), String::new());
        assert_eq!(stores.create("quorum", quorum.n(3).w(2).r(2)).await, Ok(false));
        for (name, definition, words) in [
            ("quorum", quorum.w(3), "exists as quorum (n 3, w 2, r 2)"),
            ("new", quorum.w(1).r(2), "w + r > n"),
            ("new", quorum.n(4), "members that can keep keys is 3"),
            ("new", quorum.n(0), "n is 0"),
            ("new", quorum.w(255).r(255), "w is 255"),
            ("new", StoreDefinition::new(Level::Causal).n(3), "do not apply"),
            (
                "new",
                StoreDefinition::new(Level::Strong).conflicts(Conflicts::LastWriterWins),
                "no concurrent",
            ),
            ("New/", quorum, "the name of a store"),
        ] {
            assert_refused(stores.create(name, definition).await, words);
        }
        assert_refused(a.store::<u8>("new").unwrap().read("key").await, "there is no store new");
        assert_refused(store(&a, Level::Quorum).write("key", &text).w(1).await, "2 to 3");
        assert_refused(store(&a, Level::Eventual).read("key").r(4).await, "1 to 3");
        assert_refused(store(&a, Level::Strong).read("key").r(1).await, "does not apply");
        assert_refused(a.store::<f32>("quorum").unwrap().write("key", &f32::NAN).await, "does not fit");
        let mut foreign: StoreContext = "0123456789abcdef1".parse().unwrap();
        for level in Level::ALL {
            let (store, bytes) = (store(&a, level), stores.bytes(level.as_str()).unwrap());
            for key in [String::new(), "a\n".to_owned(), "k".repeat(1_025)] {
                assert_refused(store.read(&key).await, "bad key");
            }
            bytes.write(&"k".repeat(1_024), &Bytes::from(vec![0; 256 << 10])).await.unwrap();
            assert_refused(
                bytes.write("key", &Bytes::from(vec![0; (256 << 10) + 1])).await,
                "limit is 262144",
            );
            assert_refused(store.write("key", &text).context(&foreign).await, "another store");
            foreign = bytes.write("key", &Bytes::from_static(b"no JSON")).await.unwrap();
            store.sync().await.unwrap();
            assert_refused(store.read("key").await, "does not fit");
            if level != Level::Causal {
                assert_refused(store.write("other", &text).context(&foreign).await, "another key");
            }
        }
        for level in AVAILABLE {
            assert_refused(stores.accept_loss(level.as_str()).await, "waits for lost replicas");
        }
    });
}

#[test]
fn users_of_registers_neither_reach_nor_lose_keys() {
    run(3, &["a"], async |cluster| {
        let a = cluster.node("a").await;
        assert!(!a.statuses().await.contains_key("stores"));
        create(&a, 1, &[Level::Strong]).await;
        stores(&a).create("other", StoreDefinition::new(Level::Strong)).await.unwrap();
        store(&a, Level::Strong).write("key", &"store".to_owned()).await.unwrap();
        let registers = a.remote_registers("default");
        assert!(registers.get("\x1fstores/strong\x1fkey").await.is_err());
        for key in ["key", "stores/strong/key", "stores/strongkey"] {
            assert_eq!(registers.get(key).await.unwrap().value, None);
            registers.put(key, "register").await.unwrap();
        }
        assert_eq!(values(&a, Level::Strong, "key").await, ["store"]);
        assert!(a.store::<String>("other").unwrap().read("key").await.unwrap().values.is_empty());
    });
}
