//! A kind that an earlier release stored needs `strict` once, if it could have relied on the lax rules.
//!
//! The tests imitate such a release by deleting what it does not write. `.ci/upgrades/stored_entities.py` has real data.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use synod::prelude::*;
use synod::services::entities::{Collection, HostedEntity};
use synod::services::kv::{Call, Consistency, Expect, Put};
use synod::sim::{Boot, SimCluster};

use crate::entities::pool_site::{self, CORE, Site};
use crate::entities::workflows::job::seconds;
use crate::entities::world::TIMEOUT;

const MARKS: &str = "synod/entities/checked/default";
const ROWS: Collection<u8, u8> = Collection::new("rows");

/// A version of the kind `box` with these further items.
macro_rules! version {
    ($name:ident, $($item:tt)*) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name(u64);

        #[entity("box")]
        impl $name {
            fn apply(&mut self, n: u64) {
                self.0 += n;
            }

            pub(crate) fn add(it: &mut Live<Self>, n: u64) -> u64 {
                it.persist(n);
                it.0
            }

            $($item)*
        }
    };
}

version! { Plain, pub(crate) fn names(&self) -> Vec<String> { Vec::new() } pub(crate) fn touch(&self) {} }
version! { Failing, pub(crate) fn take(_it: &mut Live<Self>) -> Result<(), u8> { Err(1) } }
version! { Flowing, pub(crate) async fn run(_flow: Workflow<Self>) -> Result<(), StepError> { Ok(()) } }
version! { Passing, pub(crate) fn fill(it: &mut Live<Self>) { fill_row(it) } }
version! { WithRows, pub(crate) fn fill(it: &mut Live<Self>) { ROWS.put(it, 1, 1) } }
version! { Indexed, #[index] fn by_sum(&self) -> Option<u64> { Some(self.0) } }
version! { Optional, pub(crate) fn note(&self, text: Option<String>) -> bool { text.is_some() } }
version! { Binary, pub(crate) fn token(&self) -> Option<Bytes> { None } }

#[derive(Default, Serialize, Deserialize)]
struct Checked;

#[entity("crate", was = "box", strict)]
impl Checked {
    fn apply(&mut self, _n: u64) {}

    pub(crate) fn take(_it: &mut Live<Self>) -> Result<(), u8> {
        Err(1)
    }
}

fn fill_row<E: HostedEntity>(it: &mut Live<'_, E>) {
    ROWS.put(it, 1, 1);
}

fn kinds<E: HostedEntity>() -> Kinds {
    Kinds::default().entity::<E>()
}

/// Writes the program's schema as release 0.4.0 does.
fn write_earlier_file(kinds: &Kinds, file: &Path) -> String {
    kinds.assert_schema(file);
    let text = std::fs::read_to_string(file).unwrap();
    assert_eq!(kinds.schema_differences(&text), Some(Vec::new()));
    let earlier = text.strip_suffix("box checked: facts\n").unwrap();
    std::fs::write(file, earlier).unwrap();
    earlier.to_owned()
}

#[test]
fn check_and_the_schema_file_name_each_rule_that_a_kind_could_have_relied_on() {
    let words = [
        "keep_changes_on_error()",
        "HttpError",
        "without_cancel()",
        "collections(",
        "sort",
        "parameter",
        "0x",
    ];
    let cases: [(Kinds, &[&str]); 10] = [
        (kinds::<Plain>(), &[]),
        (kinds::<Checked>(), &[]),
        (kinds::<Failing>(), &["keep_changes_on_error()", "HttpError"]),
        (kinds::<Flowing>(), &["keep_changes_on_error()", "without_cancel()"]),
        (kinds::<Passing>(), &["collections("]),
        (kinds::<WithRows>(), &["sort"]),
        (kinds::<Indexed>(), &["sort"]),
        (kinds::<Optional>(), &["parameter"]),
        (kinds::<Binary>(), &["0x"]),
        (Kinds::default().with::<Plain, PlainApi>("box"), &["sort"]),
    ];
    for (kinds, expected) in cases {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("schema.txt");
        let differences = kinds.schema_differences(&write_earlier_file(&kinds, &file)).unwrap();
        let text: String =
            differences.iter().filter(|it| it.is_breaking()).map(ToString::to_string).collect();
        assert_eq!(Vec::from_iter(words.into_iter().filter(|it| text.contains(it))), expected, "{text}");
        let asserted = catch_unwind(AssertUnwindSafe(|| kinds.assert_schema(&file)));
        assert_eq!(asserted.is_ok(), expected.is_empty(), "{text}");

        kinds.clone().strict("box").assert_schema(&file);
        kinds.assert_schema(&file);
    }
}

/// Restarts the host with these kinds.
async fn deploy(site: &Site, kinds: Kinds) -> Result<(), String> {
    site.kill_if_running("a");
    let node = site.start("a", &[]).await;
    seconds(2).await;
    node.host_entities(["a"], kinds, EntityOptions::default()).await.map_err(|error| error.to_string())?;
    node.entities_of::<Plain>().unwrap().get("1").add(1).deadline(TIMEOUT).await.unwrap();
    Ok(())
}

async fn delete_row(site: &Site, key: &str) {
    site.node(CORE).cluster().unwrap().map().delete(key, Expect::Any, Call::default()).await.unwrap();
}

fn asks_for_strict(started: Result<(), String>) -> bool {
    started.is_err_and(|text| text.contains("the kind \"box\"") && text.contains("write `strict`"))
}

#[test]
fn a_cluster_asks_for_the_word_once() {
    pool_site::run(1, &[], |site| async move {
        deploy(&site, kinds::<Failing>()).await.expect("a new program needs no word");
        deploy(&site, kinds::<Failing>()).await.unwrap();

        delete_row(&site, MARKS).await;
        assert!(asks_for_strict(deploy(&site, kinds::<Failing>()).await));
        let with_new_kind = kinds::<Failing>().strict("box").with::<Failing, FailingApi>("new");
        deploy(&site, with_new_kind).await.unwrap();
        deploy(&site, kinds::<Failing>()).await.expect("the word can go");
    });
}

#[test]
fn a_kind_that_relied_on_nothing_never_needs_the_word() {
    pool_site::run(2, &[], |site| async move {
        deploy(&site, kinds::<Plain>()).await.unwrap();
        delete_row(&site, MARKS).await;
        deploy(&site, kinds::<Plain>()).await.unwrap();
        deploy(&site, kinds::<Failing>()).await.unwrap();
    });
}

#[test]
fn a_version_that_was_deployed_during_a_roll_back_needs_the_word() {
    pool_site::run(3, &[], |site| async move {
        deploy(&site, kinds::<Plain>()).await.unwrap();
        let map = site.node(CORE).cluster().unwrap().map().clone();
        let marks = map.get(MARKS, Consistency::Linearizable).await.unwrap().value.unwrap().value;
        deploy(&site, kinds::<Failing>()).await.unwrap();
        map.put(Put::new(MARKS, marks), Call::default()).await.unwrap();
        assert!(asks_for_strict(deploy(&site, kinds::<Failing>()).await));
    });
}

#[test]
fn a_kind_from_before_the_directory_of_kinds_needs_the_word() {
    pool_site::run(4, &[], |site| async move {
        deploy(&site, kinds::<Failing>()).await.unwrap();
        delete_row(&site, MARKS).await;
        delete_row(&site, "synod/entities/kinds").await;
        assert!(asks_for_strict(deploy(&site, kinds::<Failing>()).await));
    });
}

fn without_cluster(names: &[&str], test: impl AsyncFnOnce(SimCluster)) {
    SimCluster::run(1, names, |boot: Boot| boot.builder().start(), test);
}

/// Restarts the hosts. Gives the first refusal.
async fn deploy_alone(nodes: &SimCluster, hosts: &[&str], kinds: Kinds, shards: u32) -> Result<(), String> {
    hosts.iter().for_each(|name| nodes.restart(name));
    for name in hosts {
        let options = EntityOptions { shards, ..EntityOptions::default() };
        let node = nodes.node(name).await;
        node.host_entities(hosts, kinds.clone(), options).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

async fn delete_file(nodes: &SimCluster, name: &str) {
    let disk = nodes.node(name).await.system().env().disk.clone().unwrap();
    disk.remove(Path::new("pool")).unwrap();
    disk.sync_directory(Path::new("")).unwrap();
}

async fn add_to_each(node: &Node, expected: u64) {
    for id in 0..20 {
        let sum = node.entities_of::<Plain>().unwrap().get(id.to_string()).add(1).deadline(TIMEOUT).await;
        assert_eq!(sum, Ok(expected), "box {id}");
    }
}

#[test]
fn a_host_without_a_cluster_asks_for_the_word_once() {
    without_cluster(&["a"], async |nodes| {
        for sum in [1, 2] {
            deploy_alone(&nodes, &["a"], kinds::<Failing>(), 1).await.unwrap();
            add_to_each(&nodes.node("a").await, sum).await;
        }
        delete_file(&nodes, "a").await;
        assert!(asks_for_strict(deploy_alone(&nodes, &["a"], kinds::<Failing>(), 1).await));
        deploy_alone(&nodes, &["a"], kinds::<Failing>().strict("box"), 1).await.unwrap();
        deploy_alone(&nodes, &["a"], kinds::<Failing>(), 1).await.unwrap();
        add_to_each(&nodes.node("a").await, 3).await;
    });
}

/// The pool begins with `shards`, and its later programs say otherwise.
fn pool_keeps_its_number(hosts: &[&str], shards: u32) {
    without_cluster(&[hosts, &["caller"]].concat(), async |nodes| {
        deploy_alone(&nodes, hosts, kinds::<Plain>(), shards).await.unwrap();
        let caller = nodes.node("caller").await;
        caller.reach_entities(hosts, &EntityOptions::default()).unwrap();
        add_to_each(&caller, 1).await;
        for name in hosts {
            delete_file(&nodes, name).await;
        }
        for (sum, told) in [(2, 1), (3, 2 * shards)] {
            deploy_alone(&nodes, hosts, kinds::<Plain>(), told).await.unwrap();
            add_to_each(&nodes.node("a").await, sum).await;
        }
    });
}

#[test]
fn a_pool_without_a_cluster_keeps_its_number_of_shards() {
    pool_keeps_its_number(&["a"], 4);
}

#[test]
#[ignore = "slow"]
fn five_hosts_without_a_cluster_keep_the_earlier_default_of_shards() {
    pool_keeps_its_number(&["a", "b", "c", "d", "e"], 256);
}

#[test]
fn a_new_host_with_another_number_of_shards_makes_no_second_entity_and_takes_the_number_later() {
    let hosts = ["a", "b", "c"];
    without_cluster(&hosts, async |nodes| {
        let start_last = async || {
            nodes.restart("c");
            let node = nodes.node("c").await;
            node.host_entities(hosts, kinds::<Plain>(), EntityOptions::default()).await.unwrap();
            node
        };
        for name in ["a", "b"] {
            let options = EntityOptions { shards: 4, ..EntityOptions::default() };
            nodes.node(name).await.host_entities(hosts, kinds::<Plain>(), options).await.unwrap();
        }
        add_to_each(&nodes.node("a").await, 1).await;
        let boxes = start_last().await.entities_of::<Plain>().unwrap();
        let mut refused = 0;
        for id in 0..20 {
            let sum = boxes.get(id.to_string()).add(0).deadline(TIMEOUT).await;
            refused += u32::from(sum == Err(AskError::not_executed(Cause::Unsupported)));
            assert_ne!(sum, Ok(0));
        }
        assert!(refused > 0);
        seconds(10).await;
        assert_eq!(start_last().await.entities().unwrap().shards().await.len(), 4);
    });
}
