//! Typed rows in the first map, on voters and on nodes without its data.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use futures_util::future::{join_all, join3, pending};
use futures_util::{Stream, StreamExt};
use synod::env::Env;
use synod::internal::actors::actor::CallRules;
use synod::internal::actors::overload::RequestMark;
use synod::internal::cluster::kv::system_prefix;
use synod::prelude::*;
use synod::protocols::sim::NetworkConfig;
use synod::services::ServiceError;
use synod::services::kv::{Consistency, KvCause, Range};
use synod::services::members::MemberState;
use synod::services::rows::{Rows, RowsError};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{found, join, sees};
use crate::sim_nodes::{BoxedTest, boxed};

/// Three voters, a node without a vote, and a node without a directory.
const NAMES: [&str; 5] = ["a", "b", "c", "joined", "diskless"];
const SECOND: Duration = Duration::from_secs(1);

fn run<F: Future<Output = ()>>(seed: u64, test: impl FnOnce(Simulation, Vec<Node>) -> F) {
    run_boxed(seed, boxed(|(simulation, nodes)| test(simulation, nodes)));
}

fn run_boxed(seed: u64, test: BoxedTest<'_, (Simulation, Vec<Node>)>) {
    simulate(seed, &NAMES, |simulation| async move {
        let (names, mut nodes) = (simulation.names().to_vec(), Vec::new());
        for name in &names[..3] {
            nodes.push(found(&simulation, &names[..3], name, simulation.boot(name)).await.0);
        }
        nodes.push(join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await.0);
        let diskless = Env { disk: None, ..simulation.boot(&names[4]) };
        let (node, cluster) = join(&simulation, &names[4], &names[0], diskless).await;
        assert!(cluster.map().replicated().is_none());
        nodes.push(node);
        sees(&cluster, &names, MemberState::Up).await;
        test((simulation, nodes)).await;
    });
}

fn counts(node: &Node) -> Rows<u64> {
    node.rows("counts").unwrap()
}

fn add_one(count: Option<u64>) -> Option<u64> {
    Some(count.unwrap_or_default() + 1)
}

fn listed(rows: &[(&str, u64)]) -> BTreeMap<String, u64> {
    rows.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect()
}

/// A program can spawn it on any thread.
fn sendable<T: Send>(value: T) -> T {
    value
}

/// Runs `call` as the only call of an HTTP request. Also returns whether that request may have had an effect.
async fn as_request<T>(call: impl Future<Output = T>) -> (T, bool) {
    let handler = Box::pin(async {
        RequestMark::current().unwrap().allow_refusal();
        call.await
    });
    let (output, mark) = RequestMark::around(handler).await;
    (output, mark.may_have_had_effect())
}

/// The next item of a watch, unless it takes longer than a poll and a read.
async fn soon<T>(watch: &mut (impl Stream<Item = T> + Unpin)) -> Option<T> {
    timeout(2 * SECOND, watch.next()).await.ok().map(|item| item.expect("the node runs"))
}

#[test]
#[ignore = "slow"]
fn concurrent_updates_of_all_nodes_take_effect_once_each() {
    for seed in 0..3 {
        run(seed, |_, nodes| async move {
            let count = async |node: &Node| {
                let (rows, mut seen) = (counts(node), Vec::new());
                for _ in 0..10 {
                    seen.push(sendable(rows.update("n", add_one)).await.unwrap().unwrap());
                }
                seen
            };
            let seen: BTreeSet<u64> = join_all(nodes.iter().map(count)).await.into_iter().flatten().collect();
            assert_eq!(seen, (1..=50).collect());

            // All read the row, and only one deletes it.
            let take = async |node: &Node| {
                let mut taken = None;
                let remove = |count| {
                    taken = count;
                    None
                };
                assert_eq!(counts(node).update("n", remove).await, Ok(None));
                taken
            };
            let taken: Vec<u64> = join_all(nodes.iter().map(take)).await.into_iter().flatten().collect();
            assert_eq!(taken, [50]);
            assert_eq!(counts(&nodes[4]).get("n").await, Ok(None));
        });
    }
}

#[test]
fn requests_that_wait_for_one_row_share_writes_and_take_effect_once_each() {
    run(1, |_, nodes| async move {
        let mut writes = counts(&nodes[0]).follow("");
        writes.next().await;
        let request = async |node: &Node| {
            let rows = counts(node);
            let below_90 = |count| add_one(count).filter(|count| *count <= 90).map(Some).ok_or(count);
            as_request(rows.try_update("n", below_90)).await
        };
        let answers = join_all(nodes.iter().cycle().take(100).map(request)).await;
        let mut counted = Vec::new();
        for (answer, has_effect) in answers {
            assert_eq!(answer.as_ref().unwrap().is_ok(), has_effect, "{answer:?}");
            counted.push(answer.unwrap().unwrap_or_else(|refused| refused).unwrap());
        }
        counted.sort_unstable();
        assert_eq!(counted, Vec::from_iter((1..=90).chain([90; 10])));
        let mut written = Vec::new();
        while let Some(rows) = soon(&mut writes).await {
            written.extend(rows.into_iter().map(|row| row.value.unwrap()));
        }
        assert_eq!((written.len(), written.last()), (NAMES.len(), Some(&Some(90))), "{written:?}");
    });
}

#[test]
fn a_shared_write_gives_each_request_its_own_outcome() {
    run(1, |simulation, nodes| async move {
        let rows = counts(&nodes[4]);
        let (created, deleted, as_reader) = join3(
            as_request(rows.update("n", add_one)),
            as_request(rows.update("n", |_| None)),
            as_request(CallRules::OF_HTTP_API.around(Box::pin(async {
                CallRules::forbid_writes();
                rows.update("n", |_| Some(7)).await
            }))),
        )
        .await;
        assert_eq!((created.0, deleted.0), (Ok(Some(1)), Ok(None)));
        assert_eq!(as_reader.0.0.unwrap_err().outcome(), Outcome::NotExecuted);
        assert_eq!(rows.get("n").await, Ok(None));

        let cut_off = |count| {
            simulation.partition_one_way(&simulation.names()[..3]);
            add_one(count)
        };
        let (first, second, unchanged) = join3(
            as_request(rows.update("n", cut_off)),
            as_request(rows.update("n", add_one)),
            as_request(rows.update("n", |count| count)),
        )
        .await;
        let outcomes = [first, second, unchanged]
            .map(|(answer, has_effect)| (answer.unwrap_err().outcome(), has_effect));
        assert_eq!(
            outcomes,
            [(Outcome::Unknown, true), (Outcome::Unknown, true), (Outcome::NotExecuted, false)]
        );
        assert_eq!(counts(&nodes[0]).get("n").await, Ok(Some(2)));
    });
}

#[test]
fn later_calls_of_requests_share_a_write_too() {
    run(1, |_, nodes| async move {
        let (rows, mut writes) = (counts(&nodes[4]), counts(&nodes[0]).follow("n"));
        writes.next().await;
        let request = async |number: u32| {
            rows.update(&format!("first {number}"), add_one).await.unwrap();
            rows.update("n", add_one).await.unwrap()
        };
        join_all((0..50).map(|number| as_request(request(number)))).await;
        let mut written = Vec::new();
        while let Some(rows) = soon(&mut writes).await {
            written.extend(rows.into_iter().map(|row| row.value.unwrap()));
        }
        assert!(written.len() < 10 && written.last() == Some(&Some(50)), "{written:?}");
    });
}

#[test]
fn updates_that_wait_behind_a_conflict_end_in_time_without_a_majority() {
    run(1, |simulation, nodes| async move {
        let (rows, start) = (counts(&nodes[4]), Instant::now());
        let calls = Cell::new(0);
        // Each of the ten is called once before their shared write. The next call follows its conflict.
        let change = |count: Option<u64>| {
            if calls.replace(calls.get() + 1) == 10 {
                simulation.partition(&simulation.names()[4..]);
                return count;
            }
            add_one(count)
        };
        let updates = join_all((0..10).map(|_| as_request(rows.update("n", change))));
        let rival = async |node: &Node| {
            let map = node.cluster().unwrap().map().clone();
            while calls.get() <= 10 {
                let zero = synod::services::kv::Put::new("synod/names/counts/n", vec![0]);
                map.put(zero, Default::default()).await.unwrap();
            }
        };
        let (answers, _) = futures_util::future::join(updates, join_all(nodes[..3].iter().map(rival))).await;
        let failed = answers.iter().filter(|(answer, has_effect)| answer.is_err() && !has_effect).count();
        assert_eq!(failed, 9, "{answers:?}");
        assert!(start.elapsed() < 8 * SECOND, "{:?}", start.elapsed());
    });
}

#[test]
#[ignore = "slow"]
fn an_update_that_always_loses_ends_without_an_effect() {
    run(1, |_, nodes| async move {
        let (slow, mut leaders) = (counts(&nodes[4]), Vec::new());
        for node in &nodes[..3] {
            leaders.push(Box::pin(async {
                let (map, rows) = (node.cluster().unwrap().map().clone(), counts(node));
                let put = async || {
                    loop {
                        let zero = synod::services::kv::Put::new("synod/names/counts/n", vec![0]);
                        map.put(zero, Default::default()).await.unwrap();
                    }
                };
                rows.while_leader(|| join_all([put(), put(), put(), put()])).await
            }));
        }
        let losing = async {
            sleep(SECOND / 10).await;
            slow.update("n", add_one).await.unwrap_err()
        };
        tokio::select! {
            biased;
            error = losing => {
                assert!(matches!(error, RowsError::Contended { .. }), "{error}");
                assert_eq!(error.outcome(), Outcome::NotExecuted);
            }
            _ = join_all(leaders) => unreachable!("they write for ever"),
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_list_has_the_rows_of_one_service_and_the_map_hides_them() {
    run(1, |_, nodes| async move {
        let rows = counts(&nodes[4]);
        // More than a page.
        let keys: Vec<String> = (0..1_001).map(|number| format!("many/{number}")).collect();
        for result in join_all(keys.iter().map(|key| rows.update(key, add_one))).await {
            result.unwrap();
        }
        rows.update("one", add_one).await.unwrap();
        nodes[3].rows::<u64>("counts-2").unwrap().update("one", |_| Some(2)).await.unwrap();
        assert_eq!(sendable(rows.list("o")).await, Ok(listed(&[("one", 1)])));
        assert_eq!(counts(&nodes[3]).list("").await.unwrap().len(), 1_002);

        let map = nodes[0].cluster().unwrap().map().clone();
        let all = Range { prefix: String::new(), after: None, limit: 9 };
        assert_eq!(map.range(all, Consistency::Linearizable).await.unwrap().value, []);
        let key = "synod/names/counts/one";
        assert!(map.get(key, Consistency::Linearizable).await.unwrap().value.is_some());
        assert!(system_prefix(key).is_some(), "clients cannot write it");
    });
}

#[test]
fn a_row_stays_as_it_is_unless_an_update_changes_it() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Old {
        size: u8,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        size: u8,
        zone: u8,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Lossy {
        size: u8,
        #[serde(skip_serializing)]
        _zone: u8,
    }
    run(1, |_, nodes| async move {
        let (old, new) = (nodes[0].rows::<Old>("pools").unwrap(), nodes[1].rows::<New>("pools").unwrap());
        new.update("x", |_| Some(New { size: 1, zone: 2 })).await.unwrap();
        assert_eq!(old.update("x", |same| same).await, Ok(Some(Old { size: 1 })));
        assert_eq!(old.try_update("x", |_| Err("full")).await, Ok(Err("full")));

        let other = nodes[2].rows::<String>("pools").unwrap();
        let unreadable = other.update("x", |_| None).await.unwrap_err();
        assert!(matches!(&unreadable, RowsError::Decode { key, .. } if key == "x"), "{unreadable}");
        assert_eq!(other.list("").await, Err(unreadable.clone()));
        let lossy = nodes[2].rows::<Lossy>("pools").unwrap();
        let unwritable = lossy.update("y", |_| Some(Lossy { size: 1, _zone: 1 })).await.unwrap_err();
        assert!(matches!(unwritable, RowsError::Encode { .. }), "{unwritable}");
        let bad_key = old.update("\n", |_| Some(Old { size: 1 })).await.unwrap_err();
        assert!(matches!(&bad_key, RowsError::Map(error) if matches!(error.cause, KvCause::BadKey(_))));
        assert_eq!([unreadable, unwritable, bad_key].map(|error| error.outcome()), [Outcome::NotExecuted; 3]);
        assert_eq!(new.list("").await, Ok([("x".to_owned(), New { size: 1, zone: 2 })].into()));
    });
}

#[test]
fn an_error_says_whether_the_row_may_have_changed() {
    run(1, |simulation, nodes| async move {
        let rows = counts(&nodes[4]);
        let cut_off = |count| {
            simulation.partition_one_way(&simulation.names()[..3]);
            add_one(count)
        };
        let unanswered = rows.update("n", cut_off).await.unwrap_err();
        assert_eq!(unanswered.outcome(), Outcome::Unknown);
        assert!(unanswered.to_string().ends_with("(unknown)"), "{unanswered}");
        let unread = rows.update("n", add_one).await.unwrap_err();
        assert_eq!(unread.outcome(), Outcome::NotExecuted);
        assert_eq!(counts(&nodes[0]).get("n").await, Ok(Some(1)), "the write was resent, and counts once");
    });
}

#[test]
#[ignore = "slow"]
fn a_watch_follows_its_prefix_on_every_node_until_that_ends() {
    run(1, |simulation, nodes| async move {
        let rows = counts(&nodes[0]);
        let mut watches: Vec<_> = nodes.iter().map(|node| counts(node).watch("in/")).collect();
        let steps = [
            ("out", Some(1), Some(listed(&[]))),
            ("in/x", Some(1), Some(listed(&[("in/x", 1)]))),
            ("out", Some(2), None),
            ("in/x", Some(1), None),
            ("in/x", Some(2), Some(listed(&[("in/x", 2)]))),
            ("in/x", None, Some(listed(&[]))),
        ];
        for (key, value, item) in steps {
            rows.update(key, |_| value).await.unwrap();
            for seen in join_all(watches.iter_mut().map(soon)).await {
                assert_eq!(seen, item.clone().map(Ok), "{key} = {value:?}");
            }
        }

        // A voter and the node without a directory miss a change, and their reads fail meanwhile.
        let names = simulation.names();
        simulation.partition(&[names[2].clone(), names[4].clone()]);
        sleep(2 * SECOND).await;
        rows.update("in/y", add_one).await.unwrap();
        let healing = async {
            sleep(8 * SECOND).await;
            simulation.weather(NetworkConfig::calm());
        };
        let next = timeout(30 * SECOND, join_all(watches.iter_mut().map(StreamExt::next)));
        for seen in tokio::join!(biased; next, healing).0.unwrap() {
            assert_eq!(seen, Some(Ok(listed(&[("in/y", 1)]))));
        }

        for place in [4, 0] {
            nodes[place].shutdown(SECOND).await;
            assert_eq!(timeout(SECOND, watches[place].next()).await, Ok(None));
        }
    });
}

/// The nodes whose task runs, and how many tasks have started.
type Leaders = RefCell<(BTreeSet<PeerName>, usize)>;

struct Leading<'a>(&'a Leaders, &'a PeerName);

impl Drop for Leading<'_> {
    fn drop(&mut self) {
        self.0.borrow_mut().0.remove(self.1);
    }
}

async fn lead(leaders: &Leaders, name: &PeerName) {
    let _leading = Leading(leaders, name);
    leaders.borrow_mut().0.insert(name.clone());
    leaders.borrow_mut().1 += 1;
    pending().await
}

#[test]
#[ignore = "slow"]
fn a_task_moves_with_the_leader() {
    for seed in 0..3 {
        run(seed, |simulation, nodes| async move {
            let leaders = Leaders::default();
            let candidate =
                async |node: &Node| counts(node).while_leader(|| lead(&leaders, node.name())).await;
            let only = async || {
                sleep(3 * SECOND).await;
                let (running, started) = leaders.borrow().clone();
                assert_eq!(running.len(), 1, "{running:?}");
                (nodes[..3].iter().find(|node| running.contains(node.name())).expect("a voter"), started)
            };
            let moves = async {
                let (first, _) = only().await;
                simulation.partition(&[first.name().clone()]);
                let (second, _) = only().await;
                assert_ne!(first.name(), second.name());
                simulation.weather(NetworkConfig::calm());
                sleep(10 * SECOND).await;

                let (_, started) = only().await;
                let map = first.cluster().unwrap().map().clone();
                map.replicated().unwrap().transfer(Some(first.id()), 5 * SECOND).await.unwrap();
                let (again, restarted) = only().await;
                assert_eq!((again.name(), restarted), (first.name(), started + 1));
                assert_eq!(sendable(counts(first).while_leader(|| async { 7 })).await, Some(7));
                join_all(nodes.iter().map(|node| node.shutdown(SECOND))).await;
            };
            let (ends, ()) = tokio::join!(biased; join_all(nodes.iter().map(candidate)), moves);
            assert_eq!((ends, leaders.borrow().0.len()), (vec![None; 5], 0));
        });
    }
}

/// Every `NAME` in a literal `"synod/names/NAME/` below a folder.
fn own_names(path: &Path) -> BTreeSet<String> {
    if path.is_dir() {
        return path.read_dir().unwrap().flat_map(|entry| own_names(&entry.unwrap().path())).collect();
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let names = text.split("\"synod/names/").skip(1).filter_map(|rest| Some(rest.split_once('/')?.0));
    names.filter(|name| PeerName::new(name).is_some()).map(str::to_owned).collect()
}

#[test]
fn malformed_names_and_those_of_our_own_rows_are_refused() {
    let runtime = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let own = &own_names(&runtime.join("core")) | &own_names(&runtime.join("src"));
    assert!(own.contains("actors"), "{own:?}");
    run(1, |_, nodes| async move {
        for name in own {
            assert!(matches!(nodes[0].rows::<u64>(&name), Err(ServiceError::Settings(_))), "{name}");
        }
        for name in ["", "actors/x", "Counts", "a b", "-a", &"a".repeat(64)] {
            assert!(matches!(nodes[0].rows::<u64>(name), Err(ServiceError::Name(_))), "{name}");
        }
    });
}
