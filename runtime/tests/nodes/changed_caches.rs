//! A cluster's cache whose keys and values change their types. Each handle stands for one version of a program.

use std::cell::Cell;
use std::error::Error;
use std::io;
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde::de::DeserializeOwned;
use synod::internal::actors::actor::CallRules;
use synod::prelude::*;
use synod::services::members::Cluster;
use synod::sim::{Boot, SimCluster};

const NAMES: [&str; 3] = ["a", "b", "c"];
/// Each node owns some of these.
const KEYS: u32 = 9;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Fare {
    net: u32,
    tax: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct SwappedFare {
    tax: u32,
    net: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct DatedFare {
    net: u32,
    day: u32,
}

#[derive(Serialize)]
struct Trip {
    from: u32,
    to: u32,
}

#[derive(Serialize)]
struct SwappedTrip {
    to: u32,
    from: u32,
}

#[derive(Serialize)]
struct Origin(u32);

#[derive(Serialize)]
struct Goal(u32);

#[derive(Serialize)]
enum Ticket<T> {
    Single(T),
}

const FARE: Fare = Fare { net: 10, tax: 2 };

async fn start(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    Cluster::found(&node, NAMES).await?;
    Ok(node)
}

async fn start_unfinished(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().found_unfinished().start().await?;
    Cluster::found(&node, NAMES).await?;
    Ok(node)
}

/// Also waits until all nodes share the cache.
async fn open<K: Serialize, V: Serialize + DeserializeOwned>(
    cluster: &SimCluster,
    name: &str,
) -> ClusterCache<K, V> {
    for other in NAMES {
        cluster
            .node(other)
            .await
            .byte_cache("fares", CacheOptions::default())
            .unwrap()
            .ready()
            .await
            .unwrap();
    }
    cluster.sleep(Duration::from_secs(1)).await;
    cluster.node(name).await.cache("fares", CacheOptions::default()).unwrap()
}

async fn loaded<V>(value: V) -> io::Result<V> {
    Ok(value)
}

#[test]
fn a_value_of_another_type_is_a_miss_and_is_loaded_once() {
    SimCluster::run(1, &NAMES, start, async |cluster| {
        let old = open::<u32, Fare>(&cluster, "a").await;
        let new = [open::<u32, DatedFare>(&cluster, "b").await, open(&cluster, "c").await];
        for key in 0..KEYS {
            old.insert(key, FARE).await.unwrap();
            assert_eq!(new[0].get(&key).await.unwrap(), None);
            let loads = Cell::new(0);
            let load = async || loaded(DatedFare { net: key, day: loads.replace(loads.get() + 1) }).await;
            for fare in join_all((0..6).map(|caller| new[caller % 2].get_with(&key, load()))).await {
                assert_eq!(fare.unwrap(), DatedFare { net: key, day: 0 });
            }
            assert_eq!(new[0].get(&key).await.unwrap(), Some(DatedFare { net: key, day: 0 }));
            assert_eq!(loads.get(), 1);
        }
        let metrics = cluster.node("b").await.metrics().render();
        let count =
            metrics.lines().find_map(|it| it.strip_prefix("synod_cache_unreadable_total{cache=\"fares\"} "));
        assert!(count.unwrap().parse::<u32>().unwrap() >= KEYS, "{count:?}");
    });
}

#[test]
fn a_stream_is_refused_as_a_value() {
    SimCluster::run(1, &NAMES, start, async |cluster| {
        let cache = open::<u32, Streaming<u64>>(&cluster, "a").await;
        let numbers = cluster.node("a").await.system().stream(futures_util::stream::iter(0..3));
        let refusal = cache.insert(1, numbers).await.unwrap_err().to_string();
        assert!(refusal.contains("a stream cannot be stored"), "{refusal}");
    });
}

#[test]
fn a_value_that_lacks_a_field_with_a_default_is_a_miss() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Noted {
        net: u32,
        tax: u32,
        note: Option<u32>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct SparselyNoted {
        net: u32,
        tax: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<u32>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Flat<T> {
        #[serde(flatten)]
        inner: T,
    }

    async fn assert_miss<Old, New>(cluster: &SimCluster, value: Old)
    where
        Old: Serialize + DeserializeOwned,
        New: Serialize + DeserializeOwned,
    {
        let (old, new) = (open::<u32, Old>(cluster, "a").await, open::<u32, New>(cluster, "b").await);
        old.insert(1, value).await.unwrap();
        assert!(old.get(&1).await.unwrap().is_some());
        assert!(new.get(&1).await.unwrap().is_none(), "{}", std::any::type_name::<New>());
    }

    SimCluster::run(10, &NAMES, start, async |cluster| {
        assert_miss::<_, Vec<Noted>>(&cluster, vec![FARE]).await;
        assert_miss::<_, SparselyNoted>(&cluster, FARE).await;
        assert_miss::<_, Flat<Noted>>(&cluster, Flat { inner: FARE }).await;
    });
    SimCluster::run(11, &NAMES, start_unfinished, async |cluster| {
        assert_miss::<_, Noted>(&cluster, FARE).await;
        let bytes = cluster.node("a").await.byte_cache("fares", CacheOptions::default()).unwrap();
        let stored = bytes.latest(&Bytes::from_static(&[1])).await.unwrap().unwrap().value;
        assert_eq!(stored, b"\x82\xA3net\x0A\xA3tax\x02"[..], "the last release reads it");
    });
}

#[test]
fn two_versions_that_load_side_by_side_each_get_their_own_values() {
    SimCluster::run(2, &NAMES, start, async |cluster| {
        let old = open::<u32, Fare>(&cluster, "a").await;
        let new = [open::<u32, String>(&cluster, "a").await, open(&cluster, "b").await];
        let ask = async |caller: u32| {
            for key in 0..KEYS {
                match caller % 3 {
                    2 => assert_eq!(old.get_with(&key, loaded(FARE)).await.unwrap(), FARE),
                    at => {
                        let fare = new[at as usize].get_with(&key, loaded(key.to_string())).await;
                        assert_eq!(fare.unwrap(), key.to_string());
                    }
                }
            }
        };
        join_all((0..12).map(ask)).await;
    });
}

#[test]
fn a_write_survives_the_removal_of_an_unreadable_value() {
    SimCluster::run(3, &NAMES, start, async |cluster| {
        let (old, new) = (open::<u32, Fare>(&cluster, "a").await, open::<u32, u8>(&cluster, "b").await);
        for key in 0..KEYS {
            old.insert(key, FARE).await.unwrap();
            let (read, written) = join(new.get_with(&key, loaded(1)), new.insert(key, 2)).await;
            assert!(read.is_ok() && written.is_ok());
            assert_eq!(new.get(&key).await.unwrap(), Some(2));
        }
    });
}

#[test]
fn a_request_that_may_only_read_fills_a_key_whose_value_is_unreadable() {
    SimCluster::run(4, &NAMES, start, async |cluster| {
        let (old, new) = (open::<u32, Fare>(&cluster, "a").await, open::<u32, u8>(&cluster, "b").await);
        old.insert(1, FARE).await.unwrap();
        let reader = Box::pin(async {
            CallRules::forbid_writes();
            new.insert(1, 7).await.unwrap();
            assert_eq!(old.get(&1).await.unwrap(), Some(FARE));
            assert_eq!(new.get_with(&1, loaded(8)).await.unwrap(), 8);
        });
        CallRules::default().around(reader).await;
        assert_eq!(new.get(&1).await.unwrap(), Some(8));
    });
}

#[test]
fn a_value_whose_fields_change_places_stays_and_one_that_panics_is_a_miss() {
    #[derive(Serialize, Deserialize)]
    #[serde(from = "u8")]
    struct Digit(u8);

    impl From<u8> for Digit {
        fn from(number: u8) -> Self {
            if number > 9 { std::panic::resume_unwind(Box::new(())) } else { Self(number) }
        }
    }

    SimCluster::run(5, &NAMES, start, async |cluster| {
        open::<u32, Fare>(&cluster, "a").await.insert(1, FARE).await.unwrap();
        let swapped = open::<u32, SwappedFare>(&cluster, "b").await.get(&1).await;
        assert_eq!(swapped.unwrap(), Some(SwappedFare { net: 10, tax: 2 }));
        open::<u32, u8>(&cluster, "a").await.insert(2, 10).await.unwrap();
        let digit = open::<u32, Digit>(&cluster, "b").await.get_with(&2, loaded(Digit(3))).await;
        assert_eq!(digit.unwrap().0, 3);
    });
}

#[test]
fn a_hit_is_decoded_once_wherever_it_is() {
    thread_local! {
        static DECODINGS: Cell<u32> = const { Cell::new(0) };
    }

    #[derive(Serialize, Deserialize)]
    #[serde(from = "u8")]
    struct Counted(u8);

    impl From<u8> for Counted {
        fn from(number: u8) -> Self {
            DECODINGS.set(DECODINGS.get() + 1);
            Self(number)
        }
    }

    SimCluster::run(9, &NAMES, start, async |cluster| {
        let (writer, reader) =
            (open::<u32, u8>(&cluster, "a").await, open::<u32, Counted>(&cluster, "b").await);
        for key in 0..KEYS {
            writer.insert(key, 1).await.unwrap();
            for hit in join_all((0..3).map(|_| reader.get_with(&key, loaded(Counted(2))))).await {
                assert_eq!(hit.unwrap().0, 1);
            }
            assert_eq!(DECODINGS.take(), 3, "{key}");
        }
    });
}

/// The two keys have the same bytes.
async fn assert_distinct<A: Serialize, B: Serialize>(cluster: &SimCluster, one: A, other: B) {
    let (old, new) = (open::<A, u8>(cluster, "a").await, open::<B, u8>(cluster, "b").await);
    old.invalidate_all().await.unwrap();
    assert_eq!(old.get_with(&one, loaded(1)).await.unwrap(), 1);
    assert_eq!(old.get(&one).await.unwrap(), Some(1));
    assert_eq!(new.get(&other).await.unwrap(), None);
    assert_eq!(new.get_with(&other, loaded(2)).await.unwrap(), 2);
    assert_eq!(new.get(&other).await.unwrap(), Some(2));
    cluster.sleep(CacheOptions::default().staleness).await;
    assert_eq!(old.get(&one).await.unwrap(), None);
}

#[test]
#[ignore = "slow"]
fn a_key_whose_parts_change_places_gets_no_value_of_another_key() {
    SimCluster::run(6, &NAMES, start, async |cluster| {
        let (trip, swapped) = (|| Trip { from: 1, to: 2 }, || SwappedTrip { to: 1, from: 2 });
        assert_distinct(&cluster, trip(), swapped()).await;
        assert_distinct(&cluster, trip(), (1, 2)).await;
        assert_distinct(&cluster, vec![Some(Ticket::Single(trip()))], vec![Some(Ticket::Single(swapped()))])
            .await;
        assert_distinct(&cluster, (Origin(1), Goal(2)), (Goal(1), Origin(2))).await;
        assert_distinct(&cluster, (Origin(1), 2), (1, Origin(2))).await;
        // A newtype may be borrowed as its content.
        open::<Origin, u8>(&cluster, "a").await.insert(Origin(5), 1).await.unwrap();
        assert_eq!(open::<u32, u8>(&cluster, "b").await.get(&5).await.unwrap(), Some(1));
    });
}

#[test]
fn a_slice_finds_the_value_of_its_array() {
    SimCluster::run(8, &NAMES, start, async |cluster| {
        let (cache, pair) = (open::<[Origin; 2], u8>(&cluster, "a").await, [Origin(1), Origin(2)]);
        cache.insert([Origin(1), Origin(2)], 7).await.unwrap();
        assert_eq!(cache.get::<[Origin]>(&pair[..]).await.unwrap(), Some(7));
    });
}

#[test]
fn a_value_without_named_fields_keeps_its_form_through_the_finish() {
    SimCluster::run(7, &NAMES, start_unfinished, async |cluster| {
        let (cache, node) = (open::<Trip, u8>(&cluster, "a").await, cluster.node("a").await);
        let (bytes, key) =
            (node.byte_cache("fares", CacheOptions::default()).unwrap(), Bytes::from_static(b"\x92\x01\x02"));
        let stored = async || bytes.latest(&key).await.unwrap().unwrap().value;
        let trip = || Trip { from: 1, to: 2 };
        cache.insert(trip(), 7).await.unwrap();
        // Release 0.4.0 writes the same.
        assert_eq!(stored().await, b"\xC1\xBE\xCB\x42\x32\xE6\x92\x47\x63\x07"[..]);

        node.finish_upgrade().await.unwrap();
        let swapped = open::<SwappedTrip, u8>(&cluster, "a").await;
        assert_eq!(swapped.get(&SwappedTrip { to: 1, from: 2 }).await.unwrap(), None);
        assert_eq!(cache.get(&trip()).await.unwrap(), Some(7));
    });
}
