//! A bank keeps its history, runs with a bug in `apply`, and is rebuilt. All calls come from a node without a vote or a disk.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use synod::internal::actors::actor::CallRules;
use synod::internal::entities::{ExportFilter, ImportCheck, ImportMode, PatchMode};
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{
    FeedBatch, FeedChange, HistoryError, Principal, Projection, RebuildMode, RebuildReport, RecordedEvent,
    StateVersion,
};
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::division::divided;
use crate::entities::snapshot_disk::PageCache;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster};

#[derive(Default, Serialize, Deserialize)]
struct Savings {
    cents: u128,
}

#[entity("savings", strict)]
impl Savings {
    fn apply(&mut self, cents: u64) {
        self.cents += u128::from(cents);
    }

    pub(super) fn deposit(savings: &mut Live<Self>, cents: u64, times: u64) -> u64 {
        (0..times).for_each(|_| savings.persist(cents));
        savings.cents as u64
    }

    pub(super) fn donate(savings: &mut Live<Self>, #[caller] caller: Principal) -> String {
        savings.persist(7);
        caller.id()
    }

    pub(super) fn bounce(savings: &mut Live<Self>) -> Result<(), String> {
        savings.persist(1);
        Err("not covered".to_owned())
    }

    pub(super) fn reopen(savings: &mut Live<Self>) {
        savings.persist(1);
        savings.delete();
        savings.persist(2);
    }

    #[index]
    pub(super) fn by_cents(&self) -> u64 {
        self.cents as u64
    }
}

#[derive(Default, Serialize, Deserialize)]
struct FaultySavings {
    cents: u128,
}

#[entity("savings", strict)]
impl FaultySavings {
    fn apply(&mut self, cents: u64) {
        self.cents += 100 * u128::from(cents);
    }

    pub(super) fn deposit(savings: &mut Live<Self>, cents: u64, times: u64) -> u64 {
        (0..times).for_each(|_| savings.persist(cents));
        savings.cents as u64
    }

    #[index]
    pub(super) fn by_cents(&self) -> u64 {
        self.cents as u64
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Deposits {
    mills: u64,
}

impl From<Savings> for Deposits {
    fn from(old: Savings) -> Self {
        Self { mills: 10 * old.cents as u64 }
    }
}

#[entity("deposits", strict, was = "savings")]
impl Deposits {
    const STATE_VERSION: StateVersion<Self> = StateVersion::after::<Savings>();

    fn apply(&mut self, mills: u64) {
        self.mills += mills;
    }

    pub(super) fn credit(deposits: &mut Live<Self>, mills: u64) -> u64 {
        deposits.persist(mills);
        deposits.mills
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Treasury {
    cents: u128,
}

#[entity("treasury", strict)]
impl Treasury {
    fn apply(&mut self, cents: u128) {
        self.cents = cents;
    }

    pub(super) fn fill(treasury: &mut Live<Self>) {
        treasury.persist(99);
        treasury.persist(u128::MAX);
    }
}

/// The number and the cents of the last state of "ada" in the feed.
struct LastState(Arc<Mutex<(u64, u64)>>);

impl Projection for LastState {
    type Entity = Savings;

    async fn apply(&self, batch: FeedBatch<Savings>) -> Result<(), Box<dyn Error>> {
        for item in batch.items.into_iter().filter(|it| it.id == "ada") {
            if let FeedChange::State(state) = item.change {
                *self.0.lock() = (item.number, state.cents as u64);
            }
        }
        Ok(())
    }
}

fn bank() -> Kinds {
    Kinds::default().entity::<Savings>()
}

fn faulty_bank() -> Kinds {
    Kinds::default().entity::<FaultySavings>()
}

fn run(seed: u64, kinds: Kinds, test: impl AsyncFnOnce(&World)) {
    run_cluster(&NAMES, seed, async |world| {
        sleep(Duration::from_secs(3)).await;
        deploy(&world, kinds).await;
        test(&world).await;
    });
}

async fn deploy(world: &World, kinds: Kinds) {
    world.restart(Some(kinds)).await;
    world.rest().await;
}

fn accounts(world: &World) -> EntitiesOf<Savings> {
    world.node("writer").entities_of().unwrap()
}

async fn deposit(world: &World, id: &str, cents: u64, times: u64) -> u64 {
    accounts(world).get(id).deposit(cents, times).deadline(TIMEOUT).await.unwrap()
}

async fn rebuild(world: &World, id: &str) -> Result<RebuildReport, HistoryError> {
    world.entities().rebuild("savings", id, RebuildMode::Write, TIMEOUT).await
}

/// Whether the dry run of a patch advises a rebuild.
async fn patch_warns(world: &World, id: &str) -> bool {
    let line = json!({ "kind": "savings", "id": id, "state": { "cents": 5 } }).to_string();
    let (entities, name) = (world.entities(), format!("savings/{id}"));
    let report = entities.patch(&name, &line, PatchMode::Merge, None, TIMEOUT).await.unwrap().unwrap();
    report["warning"].as_str().is_some_and(|it| it.contains("synod entities rebuild"))
}

async fn events(world: &World, id: &str) -> Vec<RecordedEvent> {
    let (mut all, mut next) = (Vec::new(), Some(0));
    while let Some(after) = next {
        let page = world.entities().history("savings", id, after, TIMEOUT).await.unwrap();
        all.extend(page.events);
        next = page.next;
    }
    all
}

async fn amounts(world: &World, id: &str) -> Vec<(u64, u64)> {
    events(world, id).await.iter().map(|it| (it.number, it.event::<Savings>().unwrap())).collect()
}

/// After the restart, a run has the record, and only the log has its last event.
#[test]
#[ignore = "medium"]
fn a_history_is_read_if_its_record_is_partly_in_the_page_cache() {
    let kinds = |budget| bank().with_history("savings").with_memory_budget(budget);
    run(1, kinds(0), async |world| {
        deposit(world, "ada", 1, 2).await;
        sleep(Duration::from_secs(5)).await;
        world.restart(Some(kinds(1 << 20))).await;
        deposit(world, "ada", 2, 1).await;
        world.restart(None).await;
        NAMES.iter().for_each(|name| *world.disk(name).page_cache.lock() = PageCache::Full);
        assert_eq!(amounts(world, "ada").await, [(1, 1), (2, 1), (3, 2)]);
    });
}

#[test]
#[ignore = "medium"]
fn a_bug_in_apply_is_rolled_back_and_rebuilt_to_the_cent() {
    // Hosts read all from their disks.
    run(2, bank(), async |world| {
        deposit(world, "old", 1, 99).await;
        deploy(world, faulty_bank().with_history("savings")).await;
        assert_eq!(deposit(world, "old", 0, 2).await, 9_900);
        // This history has two pages.
        for _ in 0..11 {
            deposit(world, "new", 1, 100).await;
        }
        deploy(world, bank().with_history("savings")).await;
        for (id, base, wrong, right) in [("old", 99, 9_900_u64, 99_u64), ("new", 0, 110_000, 1_100)] {
            let shown = world.entities().rebuild("savings", id, RebuildMode::DryRun, TIMEOUT).await.unwrap();
            assert_eq!((shown.base, shown.before), (base, json!({ "cents": wrong })));
            assert_eq!(shown.after, json!({ "cents": right }));
            assert_eq!(deposit(world, id, 0, 1).await, wrong);
            assert!(patch_warns(world, id).await);
            assert!(rebuild(world, id).await.unwrap().differs);
            let found = accounts(world).index(SavingsByCents).equal(right).await.unwrap();
            assert_eq!(found.entries.len(), 1);
            assert_eq!(deposit(world, id, 1, 1).await, right + 1);
            let again = rebuild(world, id).await.unwrap();
            assert_eq!((again.base, again.differs), (base, false));
            assert!(!patch_warns(world, id).await);
        }
        assert!(events(world, "new").await.iter().map(|it| it.number).eq(1..=1_102));
    });
}

#[test]
#[ignore = "medium"]
fn events_of_a_program_without_history_are_never_rebuilt_away() {
    run(0, bank().with_history("savings"), async |world| {
        deposit(world, "ada", 1, 2).await;
        deploy(world, bank()).await;
        deposit(world, "ada", 10, 1).await;
        deposit(world, "bob", 10, 1).await;
        assert!(matches!(rebuild(world, "ada").await, Err(HistoryError::NoHistory(_))));
        deploy(world, bank().with_history("savings")).await;
        assert!(rebuild(world, "ada").await.unwrap_err().to_string().contains("gap after event 2"));
        assert!(!rebuild(world, "bob").await.unwrap().differs);
        assert_eq!(deposit(world, "ada", 5, 1).await, 17);
        let report = rebuild(world, "ada").await.unwrap();
        assert_eq!((report.base, report.last, report.differs), (3, 4, false));
        assert_eq!(amounts(world, "ada").await, [(1, 1), (2, 1), (4, 5)]);
    });
}

#[test]
#[ignore = "slow"]
fn a_history_has_what_took_effect_until_its_entity_is_erased() {
    run(0, bank().with_history("savings"), async |world| {
        let (ada, bob) = (id_in("savings", "ada", 0), id_in("savings", "bob", 1));
        let (node, one, other) = (world.node("writer"), accounts(world).get(&ada), accounts(world).get(&bob));
        let caller = one.donate(Principal::new("idp", "eve")).deadline(TIMEOUT).await.unwrap();
        assert!(one.bounce().await.unwrap().is_err());
        assert!(node.transact((one.deposit(9_u64, 1_u64), other.bounce())).await.is_err());
        assert!(node.transact((other.deposit(9_u64, 1_u64), one.bounce())).await.is_err());
        assert!(events(world, &bob).await.is_empty());
        node.transact((one.deposit(3_u64, 1_u64), other.deposit(4_u64, 3_u64))).await.unwrap();
        other.reopen().await.unwrap();
        let world = &divided(world, 8).await;
        assert_eq!(amounts(world, &ada).await, [(1, 7), (2, 3)]);
        assert_eq!(amounts(world, &bob).await, [(1, 2)]);
        let kept = events(world, &ada).await;
        assert_eq!((&kept[0].caller, &kept[1].caller), (&Some(caller), &None));
        assert_eq!(kept[0].message.as_deref(), Some("savings.Donate"));
        assert!(kept[0].time_ms < kept[1].time_ms);
        world.entities().erase("savings", &ada, TIMEOUT).await.unwrap();
        assert!(events(world, &ada).await.is_empty());
    });
}

#[test]
#[ignore = "medium"]
fn a_history_shows_wide_integers_as_an_export_does() {
    run(0, Kinds::default().entity::<Treasury>().with_history("treasury"), async |world| {
        let ada = world.node("writer").entities_of::<Treasury>().unwrap().get("ada");
        ada.fill().deadline(TIMEOUT).await.unwrap();
        let page = world.entities().history("treasury", "ada", 0, TIMEOUT).await.unwrap();
        let shown: Vec<Value> = page.events.iter().map(RecordedEvent::to_json).collect();
        assert_eq!(shown, [json!(99), json!(u128::MAX.to_string())]);
    });
}

#[test]
#[ignore = "slow"]
fn old_events_expire_and_leave_a_base() {
    run(0, bank().with_history_for("savings", Duration::from_secs(10)), async |world| {
        deposit(world, "ada", 1, 35).await;
        let statuses = world.node(NAMES[0]).statuses().await;
        assert_eq!(statuses["histories"], json!({ "savings": { "kept_ms": 10_000 } }));
        sleep(Duration::from_secs(15)).await;
        deposit(world, "ada", 2, 1).await;
        assert_eq!(events(world, "ada").await.len(), 36);
        for (base, left) in [(35, 1), (36, 0)] {
            sleep(Duration::from_secs(11)).await;
            let report = rebuild(world, "ada").await.unwrap();
            assert_eq!((report.base, report.differs, events(world, "ada").await.len()), (base, false, left));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_rebuild_repairs_projections_and_indexes() {
    run(0, faulty_bank().with_history("savings"), async |world| {
        deposit(world, "ada", 1, 100).await;
        deposit(world, "bob", 3, 1).await;
        let total = |name: &str| -> u64 {
            let name = format!("synod_entity_{name}_total{{pool=\"default\"}}");
            NAMES.iter().map(|host| world.gauge(host, &name)).sum()
        };
        assert!(total("history_bytes") > 101 * 17);
        deploy(world, bank().with_history("savings").with_feed("savings")).await;
        let last = Arc::new(Mutex::new((0, 0)));
        for host in NAMES {
            world.node(host).projection("last", "savings", LastState(last.clone())).unwrap();
        }
        sleep(Duration::from_secs(3)).await;
        assert_eq!(*last.lock(), (100, 10_000));
        for (id, differs) in [("ada", true), ("bob", false), ("bob", false), ("nobody", false)] {
            assert_eq!(rebuild(world, id).await.unwrap().differs, differs);
        }
        sleep(Duration::from_secs(2)).await;
        assert_eq!((*last.lock(), total("rebuilds")), ((100, 100), 1), "the deploy has repaired bob");
        for cents in [3_u64, 100] {
            assert_eq!(accounts(world).index(SavingsByCents).equal(cents).await.unwrap().entries.len(), 1);
        }
    });
}

#[test]
#[ignore = "medium"]
fn a_new_version_of_a_renamed_kind_goes_on_from_a_base() {
    run(0, bank().with_history("savings"), async |world| {
        deposit(world, "ada", 2, 2).await;
        deploy(world, Kinds::default().entity::<Deposits>().with_history("savings")).await;
        let ada = world.node("writer").entities_of::<Deposits>().unwrap().get("ada");
        assert_eq!(ada.credit(5_u64).deadline(TIMEOUT).await.unwrap(), 45);
        let report = rebuild(world, "ada").await.unwrap();
        assert_eq!((report.base, report.last, report.differs), (2, 3, false));
        assert_eq!(events(world, "ada").await.len(), 3);
    });
}

/// The lines of an export, by the types of these kinds.
async fn exported(world: &World, kinds: Kinds) -> Vec<Value> {
    let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
    let (filter, mut out) = (ExportFilter::default(), Vec::new());
    kinds.export_backup("default", (&mut &backup[..], Path::new("file")), &filter, &mut out).unwrap();
    String::from_utf8(out).unwrap().lines().map(|line| line.parse::<Value>().unwrap()).collect()
}

#[test]
#[ignore = "medium"]
fn an_export_has_histories_until_their_erasure_and_an_import_names_their_loss() {
    run(0, bank().with_history_for("savings", Duration::from_secs(3_600)), async |world| {
        let ada = accounts(world).get("ada");
        let caller = ada.donate(Principal::new("idp", "eve")).deadline(TIMEOUT).await.unwrap();
        deposit(world, "bob", 5, 3).await;
        assert_eq!(exported(world, bank()).await.iter().filter(|it| it["id"] == "bob").count(), 4);
        world.entities().erase("savings", "bob", TIMEOUT).await.unwrap();
        let time_ms = events(world, "ada").await[0].time_ms;
        let wanted = [
            json!({ "export": "begin" }),
            json!({
                "kind": "savings", "id": "ada", "number": 1, "time_ms": time_ms,
                "message": "savings.Donate", "caller": caller, "event": 7,
            }),
            json!({ "kind": "savings", "id": "ada", "state": { "cents": 7 } }),
            json!({ "export": "end", "left_out": { "erasures": 1 } }),
        ];
        let (lines, kinds) = (exported(world, bank()).await, bank().with_history("savings"));
        assert!(lines.len() == 4 && wanted.iter().all(|it| lines.contains(it)), "{lines:?}");
        let mut check = ImportCheck::new(&kinds);
        assert_eq!(lines.iter().filter_map(|it| check.line(&it.to_string()).unwrap()).count(), 1);
        assert!(check.overwrite_warning.is_some());
        assert_eq!(check.finish().unwrap(), ["erasures: 1", "events of histories: 1"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_state_of_an_old_version_goes_out_in_the_new_one_and_comes_back_as_a_base() {
    run(0, bank(), async |world| {
        let newer = || Kinds::default().entity::<Deposits>().with_history("savings");
        deposit(world, "ada", 2, 100).await;
        deposit(world, "ada", 3, 1).await;
        let old = exported(world, bank()).await.remove(1);
        let new = exported(world, newer()).await.remove(1);
        assert_eq!(new, json!({ "kind": "savings", "id": "ada", "state": { "mills": 2_030 } }));
        deploy(world, newer()).await;
        let lines = format!("{old}\n{new}\n{}", new.to_string().replace("ada", "bob"));
        let report = world.entities().import_lines(&lines, ImportMode::Overwrite, TIMEOUT).await.unwrap();
        assert_eq!((report.written, report.unchanged), (1, 1), "{report:?}");
        assert!(matches!(&report.refused[..], [(0, reason)] if reason.contains("`mills`")), "{report:?}");
        let bob = world.node("writer").entities_of::<Deposits>().unwrap().get("bob");
        assert_eq!(bob.credit(5_u64).deadline(TIMEOUT).await.unwrap(), 2_035);
        let report = rebuild(world, "bob").await.unwrap();
        assert_eq!((report.base, report.last, report.differs), (1, 2, false));
        let lines = exported(world, newer()).await;
        assert_eq!(Vec::from_iter(lines.iter().filter_map(|it| it["number"].as_u64())), [2]);
    });
}

#[test]
#[ignore = "medium"]
fn a_client_names_no_caller() {
    run(0, faulty_bank().with_history("savings").open_to_clients("savings"), async |world| {
        let eve = Principal::new("idp", "eve");
        for node in [world.node("writer"), world.client(SHARDS).await] {
            let ada = node.entities_of::<FaultySavings>().unwrap().get("ada");
            let call = Box::pin(async { ada.deposit(1_u64, 1_u64).deadline(TIMEOUT).await.unwrap() });
            eve.named_in(CallRules::default()).around(call).await;
        }
        let callers: Vec<_> = events(world, "ada").await.into_iter().map(|it| it.caller).collect();
        assert_eq!(callers, [Some(eve.id()), None]);
    });
}
