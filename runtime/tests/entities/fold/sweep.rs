//! The bank under crashes, moves, purges and a failing place. Each fold equals a full backup at the same marks, and its total holds.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use synod::internal::storage::SegmentReader;
use synod::node::RestoreOptions;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::backup::ClusterBackupOptions;
use synod::sim::{GroupState, group_states};
use tokio::time::sleep;

use super::files::{BUDGETS, PointFiles, index_in};
use super::savers::{Clients, TOTAL, balances, declare, kinds, machines, open_bank, turnover};
use crate::entities::backup::back_up;
use crate::entities::sim_place::{SimPlace, SimSchedule};
use crate::entities::sweep::trouble_while_shards_move;
use crate::entities::world::{NAMES, TIMEOUT, World, run_cluster, with_run_seeds};
use crate::seeds::seeds_or;
use crate::sim_nodes::poll_until;

const SECOND: Duration = Duration::from_secs(1);
const SCHEDULE: SimSchedule =
    SimSchedule { log_interval: SECOND, base_interval: Duration::from_secs(25), keep: 2 };
/// The clusters into which points are restored.
const TARGETS: [&[&str]; 2] = [&["e"], &["b", "c", "d"]];
/// The number of random points that a run restores.
const RESTORED: usize = 2;

/// Watches a place while the cluster writes to it.
struct Auditor {
    place: SimPlace,
    rng: Prng,
    /// Full backups that no point has reached yet.
    waiting: Vec<Vec<GroupState>>,
    compared: usize,
    folded: Vec<Vec<u8>>,
}

impl Auditor {
    /// It does not wait, so nothing is pruned meanwhile.
    fn files(&self, at_ms: Option<u64>) -> Option<PointFiles> {
        let point = self.place.index().point(at_ms).ok()?;
        let read = |name: &String| self.place.read(name).expect("a listed point has its files").to_vec();
        let (segments, later) = (point.segments.iter().map(read), point.later.iter().map(read));
        Some(PointFiles {
            base: read(&point.base),
            segments: segments.collect(),
            later: later.collect(),
            skip: Vec::new(),
        })
    }

    fn budget(&mut self) -> usize {
        BUDGETS[1 + self.rng.below(2) as usize]
    }

    /// Any time that the place lists has to fold, with all parts.
    fn fold_random_point(&mut self) {
        let spans = self.place.index().spans();
        let Some(span) = self.rng.pick(&spans) else { return };
        let at_ms = span.from_ms + self.rng.below(span.to_ms - span.from_ms + 1);
        let files = self.files(Some(at_ms)).expect("the time is covered");
        let (file, report) = files.fold(&machines::<1>(), self.budget()).expect("a listed point folds");
        assert_eq!(report.differing, [""; 0]);
        self.folded.push(file);
    }

    /// Compares the full backups that lie between the latest point and its base.
    fn compare(&mut self) {
        let Some(mut files) = self.files(None) else { return };
        // A full backup has no later erasures.
        files.later.clear();
        let Some(last) = files.segments.last() else { return };
        let marks = SegmentReader::open(&last[..], Path::new("last")).unwrap().header().marks.clone();
        let base = group_states(&files.base);
        for full in std::mem::take(&mut self.waiting) {
            if marks.groups.iter().any(|mark| mark.index.0 < index_in(&full, &mark.part, mark.section)) {
                self.waiting.push(full);
            } else if base.iter().all(|group| group.index <= index_in(&full, &group.part, group.section)) {
                files.assert_folds_to(&full, &machines::<1>(), self.budget());
                self.compared += 1;
            }
        }
    }

    /// The place is down, slow and failing, or well.
    fn disturb_place(&mut self) {
        self.place.set_down(self.rng.chance(0.2));
        self.place.set_failures(self.rng.next_u64(), if self.rng.chance(0.4) { 10 } else { 0 });
    }

    async fn step(&mut self, world: &World) {
        let mut options = ClusterBackupOptions::default();
        options.timeout = 5 * SECOND;
        if let Ok(full) = back_up(&world.node("writer"), options).await {
            self.waiting.push(group_states(&full));
        }
        // An erasure makes all hosts purge. This entity has no money.
        let visitor = format!("visitor {}", self.rng.below(3));
        let _ = world.entities().erase("saver", &visitor, SECOND).await;
        // The latest point soon has a newer base.
        for _ in 0..self.rng.between(1, 3) {
            sleep(SECOND).await;
            self.compare();
        }
        self.fold_random_point();
    }
}

#[test]
#[ignore = "slow"]
fn each_fold_equals_a_full_backup_and_has_all_the_money() {
    for seed in with_run_seeds(seeds_or(0..1)) {
        println!("seed {seed}");
        run_cluster(&NAMES, seed, async |world| audit(&world, seed).await);
    }
}

async fn audit(world: &World, seed: u64) {
    open_bank(world, kinds().with_purge_interval(6 * SECOND)).await;
    let place = SimPlace::default();
    let shared = place.clone();
    world.on_start(move |node| {
        declare(node);
        shared.attach(node, SCHEDULE);
    });
    NAMES.iter().for_each(|name| place.attach(&world.node(name), SCHEDULE));
    poll_until(SECOND, &|| !place.index().spans().is_empty()).await;
    let rng = Prng::fork(seed, 300);
    let mut auditor =
        Auditor { place: place.clone(), rng, waiting: Vec::new(), compared: 0, folded: Vec::new() };
    let (clients, is_over) = (Clients::start(world, Duration::from_millis(200)), Cell::new(false));
    let troubled = async {
        trouble_while_shards_move(world, seed).await;
        is_over.set(true);
    };
    let auditing = async {
        while !is_over.get() {
            auditor.disturb_place();
            auditor.step(world).await;
        }
    };
    tokio::join!(biased; troubled, auditing);

    world.simulation.weather(NetworkConfig::calm());
    place.set_down(false);
    place.set_failures(seed, 0);
    println!("seed {seed}: {} folds and {} comparisons under faults", auditor.folded.len(), auditor.compared);
    sleep(TIMEOUT).await;
    for _ in 0..3 {
        auditor.step(world).await;
    }
    clients.stop().await;
    let expected = (balances(world).await, turnover(world).await);
    sleep(TIMEOUT).await;
    let purges: u64 = NAMES.iter().map(|name| world.gauge(name, "synod_entity_purges_total")).sum();
    println!(
        "seed {seed}: {} folds, {} comparisons, {purges} purges",
        auditor.folded.len(),
        auditor.compared
    );
    assert!(auditor.compared > 0 && auditor.folded.len() >= RESTORED && purges > 0, "seed {seed}");

    let latest = auditor.files(None).expect("there is a point").fold(&machines::<1>(), BUDGETS[2]).unwrap();
    assert_eq!(latest.1.stale, [""; 0]);
    world.on_start(declare);
    let restored = world.restore(&NAMES, &NAMES, &latest.0, &RestoreOptions::default()).await;
    assert_eq!((balances(&restored).await, turnover(&restored).await), expected, "seed {seed}");
    assert_eq!(expected.0.iter().sum::<i64>(), TOTAL, "seed {seed}");
    for hosts in TARGETS.into_iter().cycle().take(RESTORED) {
        let file = auditor.rng.pick(&auditor.folded).expect("there are some");
        let restored = world.restore(hosts, hosts, file, &RestoreOptions::default()).await;
        assert_eq!(balances(&restored).await.iter().sum::<i64>(), TOTAL, "seed {seed}");
    }
}
