//! Entities that expire or are deleted leave nothing behind, and their ids never repeat the key of a call.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use synod::prelude::*;
use synod::services::entities::{Collection, TestEntity, WorkflowError, WorkflowOptions};
use synod::sim::{Boot, SimCluster};

use crate::entities::backup::back_up;
use crate::entities::world::{FIRST_RUN_SEED, NAMES, TIMEOUT, budgeted};

const SECOND: Duration = Duration::from_secs(1);
const YEAR_S: i64 = 365 * 86_400;
const LINES: Collection<u32, String> = Collection::new("lines");
/// One seed with memory, and one whose records are in runs on the disk.
const SEEDS: [u64; 2] = [1, FIRST_RUN_SEED + 2];

#[derive(Default, Serialize, Deserialize)]
struct Parcel {
    scans: u32,
}

#[entity("parcel")]
impl Parcel {
    fn apply(&mut self, (): ()) {
        self.scans += 1;
    }

    #[index]
    pub(crate) fn by_scans(&self) -> u32 {
        self.scans
    }

    /// Also sets a reminder that would bring the entity back.
    pub(crate) fn scan(parcel: &mut Live<Self>, kept_s: u64) -> u32 {
        parcel.persist(());
        LINES.put(parcel, 1, "line".to_owned());
        parcel.this().come_back().remind(parcel, Duration::from_secs(kept_s + 3));
        parcel.expire_after(Duration::from_secs(kept_s));
        parcel.scans
    }

    pub(crate) fn come_back(parcel: &mut Live<Self>) {
        parcel.persist(());
    }

    pub(crate) fn keep(parcel: &mut Live<Self>) {
        parcel.cancel_expiry();
    }

    pub(crate) fn contents(parcel: &Live<Self>) -> (u32, Option<String>) {
        (parcel.scans, LINES.get(parcel, 1))
    }

    pub(crate) async fn wait(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.sleep("wait", 14 * SECOND).await?;
        flow.change("come back", |parcel| parcel.persist(())).await
    }

    /// Gives its number and the key of its call. The entity then expires, or is deleted at once.
    pub(crate) async fn ship(flow: Workflow<Self>, number: u32) -> Result<(u32, String), StepError> {
        let key = flow.call("charge", async |key| Ok(key)).await?;
        let remove = move |parcel: &mut Live<Self>| match number % 2 {
            0 => parcel.expire_after(SECOND / 2),
            _ => parcel.delete(),
        };
        flow.change("remove", remove).await?;
        Ok((number, key))
    }
}

fn with_parcels(seed: u64, names: &'static [&'static str], test: impl AsyncFnOnce(SimCluster)) {
    let host = move |boot: Boot| async move {
        let (node, mut options) = (boot.builder().start().await?, WorkflowOptions::default());
        options.results_kept = 2 * SECOND;
        Cluster::found(&node, names).await?;
        let kinds =
            budgeted(Kinds::default().entity::<Parcel>().with_workflow_options("parcel", options), seed);
        node.host_entities(names, kinds, EntityOptions { shards: 1, ..EntityOptions::default() }).await?;
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(seed, names, host, test);
}

async fn parcel(cluster: &SimCluster, id: &str) -> ParcelRef {
    cluster.any_node().await.entities_of::<Parcel>().unwrap().get(id)
}

async fn contents(cluster: &SimCluster, id: &str) -> (u32, Option<String>) {
    parcel(cluster, id).await.contents().deadline(TIMEOUT).await.unwrap()
}

async fn backup_bytes(cluster: &SimCluster) -> usize {
    back_up(&cluster.any_node().await, Default::default()).await.unwrap().len()
}

#[test]
fn an_entity_expires_with_its_rows_workflows_reminders_and_index_entries() {
    for seed in SEEDS {
        with_parcels(seed, &["a"], async |cluster| {
            for id in ["gone", "kept", "later"] {
                parcel(&cluster, id).await.scan(10).idempotent("key").await.unwrap();
            }
            parcel(&cluster, "kept").await.keep().await.unwrap();
            parcel(&cluster, "later").await.scan(100).await.unwrap();
            parcel(&cluster, "gone").await.wait().start("open").await.unwrap();
            cluster.sleep(5 * SECOND).await;
            cluster.restart("a");
            assert_eq!(contents(&cluster, "gone").await, (1, Some("line".to_owned())));
            cluster.sleep(20 * SECOND).await;

            let node = cluster.node("a").await;
            let (entities, parcels) = (node.entities().unwrap(), node.entities_of::<Parcel>().unwrap());
            assert_eq!(contents(&cluster, "gone").await, (0, None));
            let page = parcels.index(ParcelByScans).await.unwrap();
            assert_eq!(Vec::from_iter(page.entries.iter().map(|it| &it.id)), ["kept", "later"]);
            let status = entities.workflow("parcel", "gone", "open").status(TIMEOUT).await;
            assert_eq!(status.err(), Some(WorkflowError::NotFound));
            assert_eq!(entities.erasures(None, TIMEOUT).await.unwrap().erasures, []);
            // A retry still gets its answer, and does not bring the entity back.
            assert_eq!(parcels.get("gone").scan(10).idempotent("key").await, Ok(1));
            assert_eq!(contents(&cluster, "gone").await, (0, None));
        });
    }
}

#[test]
fn an_expiry_needs_both_its_time_and_its_date() {
    with_parcels(1, &["a"], async |cluster| {
        parcel(&cluster, "one").await.scan(20).await.unwrap();
        cluster.step_clock("a", YEAR_S);
        cluster.sleep(5 * SECOND).await;
        cluster.restart("a");
        cluster.sleep(5 * SECOND).await;
        assert_eq!(contents(&cluster, "one").await.0, 1, "the date has passed, and the time has not");
        cluster.step_clock("a", -YEAR_S - 30);
        cluster.sleep(25 * SECOND).await;
        assert_ne!(contents(&cluster, "one").await.0, 0, "the time has passed, and the date has not");
        cluster.sleep(25 * SECOND).await;
        assert_eq!(contents(&cluster, "one").await, (0, None));
    });
}

#[test]
fn the_test_kit_lets_an_entity_expire() {
    let mut parcel = TestEntity::<Parcel>::new("one");
    parcel.call(|it| it.scan(10)).unwrap();
    parcel.advance(9 * SECOND).unwrap();
    assert_eq!(parcel.call(|it| it.contents()).unwrap().0, 1);
    parcel.advance(9 * SECOND).unwrap();
    assert_eq!(parcel.call(|it| it.contents()), Ok((0, None)));
}

#[test]
#[ignore = "medium"]
fn the_used_ids_of_removed_entities_do_not_add_up() {
    for (seed, parity) in SEEDS.into_iter().zip([0, 1]).chain(SEEDS.into_iter().zip([1, 0])) {
        with_parcels(seed, &["a"], async |cluster| {
            let mut sizes = Vec::new();
            for round in 0..8 {
                let ship = async |number| {
                    let id = format!("{:x}", synod::internal::wire::address::stable_hash(&[round, number]));
                    parcel(&cluster, &id).await.ship(parity).run("ship").await.unwrap()
                };
                join_all((0..100).map(ship)).await;
                cluster.sleep(4 * SECOND).await;
                sizes.push(backup_bytes(&cluster).await);
            }
            // Each id would add 8 random bytes.
            assert!(sizes[7] < sizes[1] + 1_500, "seed {seed}, parity {parity}: {sizes:?}");
        });
    }
}

#[test]
#[ignore = "medium"]
fn no_seed_repeats_the_key_of_a_call_for_a_reused_id() {
    for seed in synod::sim::seeds(1..3).flat_map(|seed| [seed, FIRST_RUN_SEED + 3 * (seed % 1_000) + 2]) {
        with_parcels(seed, &NAMES, async |cluster| {
            let client = async |id: &str| {
                let mut numbers = BTreeMap::new();
                for number in 0..24 {
                    let run = parcel(&cluster, id).await.ship(number).run("ship");
                    if let Ok(Ok((ran, key))) = tokio::time::timeout(3 * SECOND, run).await {
                        assert_eq!(*numbers.entry(key).or_insert(ran), ran, "seed {seed}");
                    }
                    cluster.sleep(if number % 2 == 0 { SECOND } else { 5 * SECOND / 2 }).await;
                }
                numbers.len()
            };
            let (keys, ()) =
                tokio::join!(join_all(["a", "b", "c"].map(client)), cluster.disturb(25 * SECOND));
            assert!(keys.iter().all(|keys| *keys >= 6), "seed {seed}: {keys:?}");
        });
    }
}

#[test]
fn erasures_leave_memory_and_stay_on_the_disk() {
    with_parcels(SEEDS[1], &["a"], async |cluster| {
        let node = cluster.node("a").await;
        let entities = node.entities().unwrap();
        for batch in 0..12 {
            let erase =
                async |number| entities.erase("parcel", &format!("{batch} {number}"), TIMEOUT).await.unwrap();
            join_all((0..100).map(erase)).await;
        }
        cluster.sleep(5 * SECOND).await;
        cluster.restart("a");
        let node = cluster.node("a").await;
        let (entities, mut listed, mut after) = (node.entities().unwrap(), 0, None);
        loop {
            let page = entities.erasures(after.as_deref(), TIMEOUT).await.unwrap();
            (listed, after) = (listed + page.erasures.len(), page.next);
            if after.is_none() {
                break;
            }
        }
        assert_eq!(listed, 1_200);
        assert_eq!(entities.erase_again("parcel", "3 7", 1, TIMEOUT).await, Ok(false));
        cluster.sleep(3 * SECOND).await;
        let metrics = node.metrics().render();
        let bytes = metrics.lines().find_map(|line| line.strip_prefix("synod_entity_memory_bytes "));
        assert!((1..50_000).contains(&bytes.unwrap().parse::<u64>().unwrap()), "{bytes:?}");
    });
}
