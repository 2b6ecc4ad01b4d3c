//! A place that vanishes, loses or truncates files, or has a second cluster, and a writer whose clock steps.
//!
//! Whenever the status says that all is saved, a restore has to succeed, with each write that was acknowledged two intervals before.

use std::sync::Arc;
use std::time::Duration;

use synod::internal::{HistoryQuery, PlaceMonitor, RestorePoint, SEGMENT_FOLDER};
use synod::node::{RestoreOptions, Service};
use synod::protocols::prng::Prng;
use synod::services::members::Cluster;
use tokio::time::{Instant, sleep};

use crate::entities::backup::contents;
use crate::entities::ledger::Count;
use crate::entities::segment_writer::{fold, report, until, write};
use crate::entities::sim_place::{SimFiles, SimPlace, SimSchedule};
use crate::entities::stepped_clock::{SteppedClock, join_with_clock};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster, with_run_seeds};
use crate::seeds::seeds_or;

const SECOND: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_secs(2);
const SCHEDULE: SimSchedule =
    SimSchedule { log_interval: INTERVAL, base_interval: Duration::from_secs(90), keep: 2 };
/// The member with the clock that steps, and the only node of the second cluster.
const STEPPED: &str = "d";
const SIBLING: &str = "e";
/// Each run has each of them once.
const FAULTS: [PlaceFault; 10] = [
    PlaceFault::Absent,
    PlaceFault::Emptied,
    PlaceFault::LostBases,
    PlaceFault::LostSegment,
    PlaceFault::LostLastSegment,
    PlaceFault::TruncatedBase,
    PlaceFault::TruncatedSegment,
    PlaceFault::ClockAhead,
    PlaceFault::ClockBehind,
    PlaceFault::SecondCluster,
];

#[derive(Clone, Copy, Debug)]
enum PlaceFault {
    /// The place is an empty one for a while, as when a mount is away.
    Absent,
    Emptied,
    LostBases,
    LostSegment,
    LostLastSegment,
    TruncatedBase,
    TruncatedSegment,
    ClockAhead,
    ClockBehind,
    SecondCluster,
}

struct PlaceAuditor<'a> {
    world: &'a World,
    place: SimPlace,
    clock: Arc<SteppedClock>,
    identity: String,
    rng: Prng,
    /// When each write was acknowledged.
    written: Vec<Instant>,
    /// The cluster may not know of the last fault before this time: a minute after it, or two intervals after a write.
    noticed_by: Instant,
    /// Whether the place had files of the second cluster at the last look.
    has_sibling: bool,
    /// Each different backup that a restore gave, with the number of writes that it has to have.
    restored: Vec<(Vec<u8>, usize)>,
    checks: usize,
}

impl PlaceAuditor<'_> {
    async fn inject(&mut self, fault: PlaceFault) {
        // Each fault needs two segments after the base.
        while self.latest_segments().await.len() < 2 {
            self.write().await;
            self.watch(INTERVAL * 2).await;
        }
        match fault {
            PlaceFault::Absent => self.unmount().await,
            PlaceFault::Emptied => drop(self.place.replace_files(SimFiles::default())),
            PlaceFault::LostBases => {
                let names = self.place.names("");
                names.iter().filter(|it| it.ends_with(".backup")).for_each(|it| self.place.delete(it));
            }
            PlaceFault::LostSegment => self.place.delete(&self.latest_segments().await[0]),
            PlaceFault::LostLastSegment => self.place.delete(&self.latest_segments().await.pop().unwrap()),
            PlaceFault::TruncatedBase => {
                let base = self.latest_point().await.unwrap().base;
                self.place.truncate(&base, self.rng.below(100));
            }
            PlaceFault::TruncatedSegment => {
                let segments = self.latest_segments().await;
                let segment = &segments[self.rng.below(segments.len() as u64) as usize];
                self.place.truncate(segment, self.rng.below(100));
            }
            PlaceFault::ClockAhead => return self.step_clock(30 * 86_400).await,
            PlaceFault::ClockBehind => return self.step_clock(-3_600).await,
            PlaceFault::SecondCluster => return self.start_sibling().await,
        }
        self.noticed_by = Instant::now() + 60 * SECOND;
        if self.rng.chance(0.3) {
            self.watch(65 * SECOND).await;
        }
    }

    async fn unmount(&mut self) {
        let mounted = self.place.replace_files(SimFiles::default());
        self.noticed_by = Instant::now() + 60 * SECOND;
        self.write().await;
        let absence = self.rng.duration(INTERVAL * 2, 20 * SECOND);
        self.watch(absence).await;
        assert!(!self.place.names(SEGMENT_FOLDER).is_empty(), "a segment went to the empty place");
        self.place.replace_files(mounted);
    }

    /// The place then has a segment with a wrong date, and sometimes a base.
    async fn step_clock(&mut self, seconds: i64) {
        self.clock.set_offset(seconds);
        self.write().await;
        self.watch(INTERVAL * 4).await;
        let real_ms = self.world.node("a").env().clock.wall().as_millis() as u64;
        let dated_ms = report(&self.world.node(STEPPED)).unwrap()["last_segment_ms"].as_u64().unwrap();
        assert!(dated_ms.abs_diff(real_ms) > 3_000_000, "a segment has a wrong date");
        self.clock.set_offset(0);
    }

    async fn start_sibling(&mut self) {
        let node = self.world.builder(SIBLING, self.world.env(SIBLING), &[]).start().await.unwrap();
        Cluster::found(&node, [SIBLING]).await.unwrap();
        self.place.attach(&node, SCHEDULE);
        self.world.insert(SIBLING, node);
        until(&|| self.place.names("").iter().any(|it| it.starts_with("e.") && it.ends_with(".backup")))
            .await;
        self.note_sibling();
        self.write().await;
        self.watch(INTERVAL * 2).await;
        assert!(self.reports_sibling(STEPPED).await && self.reports_sibling(SIBLING).await);
        assert!(
            self.place.copy().history(HistoryQuery::default()).await.is_err(),
            "only an operator chooses"
        );
    }

    async fn write(&mut self) {
        write(self.world, self.written.len() as u32).await;
        self.written.push(Instant::now());
        self.noticed_by = self.noticed_by.min(Instant::now() + INTERVAL * 2);
    }

    /// Asks the status at random moments, and restores if it says that all is saved.
    async fn watch(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep(self.rng.duration(SECOND / 10, SECOND)).await;
            self.note_sibling();
            if Instant::now() >= self.noticed_by && self.says_saved() {
                self.restore().await;
            }
        }
    }

    /// The second cluster comes anew to a place that was emptied, and each arrival is a fault.
    fn note_sibling(&mut self) {
        let names = self.place.names("");
        let mut files = names.iter().filter(|it| it.starts_with(".cluster.") || it.ends_with(".backup"));
        let has_sibling = files.any(|it| !it.contains(&self.identity));
        if has_sibling && !self.has_sibling {
            self.noticed_by = Instant::now() + 60 * SECOND;
        }
        self.has_sibling = has_sibling;
    }

    fn says_saved(&self) -> bool {
        report(&self.world.node(STEPPED))
            .is_some_and(|it| it["unsaved_age_ms"] == 0 && it["is_writer"] == true)
    }

    async fn reports_sibling(&self, name: &str) -> bool {
        let monitor = self.world.node(name).service::<PlaceMonitor>().unwrap();
        monitor.problems().await.iter().any(|it| it.text.contains("--identity"))
    }

    async fn restore(&mut self) {
        let (place, expected) =
            (self.place.copy(), self.written.iter().filter(|it| it.elapsed() >= INTERVAL * 2).count());
        let identity = self.reports_sibling(STEPPED).await.then_some(self.identity.as_str());
        let history = place.history(HistoryQuery { identity, ..HistoryQuery::default() }).await;
        let point = history.expect("the status names no other cluster").index.point(None);
        let file = fold(&place, &point.expect("the status says that all is saved"));
        assert_eq!(contents(&file).stale, [""; 0]);
        self.checks += 1;
        match self.restored.last_mut() {
            Some((last, count)) if *last == file => *count = expected,
            _ => self.restored.push((file, expected)),
        }
    }

    async fn latest_segments(&self) -> Vec<String> {
        self.latest_point().await.map(|it| it.segments).unwrap_or_default()
    }

    async fn latest_point(&self) -> Option<RestorePoint> {
        let query = HistoryQuery { identity: Some(&self.identity), ..HistoryQuery::default() };
        let history = self.place.copy().history(query).await.ok();
        history.and_then(|it| it.index.point(None).ok())
    }
}

#[test]
#[ignore = "slow"]
fn a_place_restores_whenever_the_status_says_that_all_is_saved() {
    for seed in with_run_seeds(seeds_or(0..1)) {
        println!("seed {seed}");
        run_cluster(&NAMES, seed, async |world| audit(&world, seed).await);
    }
}

async fn audit(world: &World, seed: u64) {
    world.rest().await;
    let clock = join_with_clock(world, STEPPED).await;
    let place = if seed.is_multiple_of(2) { SimPlace::default() } else { SimPlace::folder() };
    place.attach(&world.node(STEPPED), SCHEDULE);
    let mut auditor = PlaceAuditor {
        world,
        place,
        clock,
        identity: world.node("a").cluster().unwrap().identity().unwrap(),
        rng: Prng::fork(seed, 301),
        written: Vec::new(),
        noticed_by: Instant::now(),
        has_sibling: false,
        restored: Vec::new(),
        checks: 0,
    };
    let mut faults = FAULTS.to_vec();
    while !faults.is_empty() {
        let fault = faults.swap_remove(auditor.rng.below(faults.len() as u64) as usize);
        println!("seed {seed}: {fault:?} after {} writes", auditor.written.len());
        auditor.inject(fault).await;
        let (checks, began) = (auditor.checks, Instant::now());
        while auditor.checks == checks {
            assert!(began.elapsed() < 60 * SECOND, "seed {seed}: the backup does not recover from {fault:?}");
            auditor.write().await;
            auditor.watch(INTERVAL * 4).await;
        }
    }
    println!("seed {seed}: {} restores of {} backups", auditor.checks, auditor.restored.len());
    for (file, expected) in auditor.restored {
        let restored = world.restore(&["a"], &["a"], &file, &RestoreOptions::default()).await;
        for shard in 0..SHARDS {
            let ledger = restored.ledger("writer", &id_in("ledger", "notes", shard));
            let count = ledger.ask(Count).deadline(TIMEOUT).await.unwrap();
            assert!(
                count as usize >= expected,
                "seed {seed}: shard {shard} has {count} of {expected} writes"
            );
        }
    }
}
