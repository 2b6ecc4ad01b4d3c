//! A shard on a slow disk, where megabytes take as long as gigabytes do: its merges outlast each timeout.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{Collection, Kinds};
use synod::sim::{DiskSpeed, simulate};
use tokio::time::{Instant, sleep, timeout};

use crate::entities::backup::{back_up, contents};
use crate::entities::beyond_memory::{Model, kinds};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{HOSTS, NAMES, TIMEOUT, World, id_in, run_cluster, with_run_seeds, writes_runs};
use crate::seeds::seeds_or;
use crate::sim_nodes::{named, poll_until};

const LINES: Collection<u32, String> = Collection::new("lines");
/// Line `n` goes to the diary `n % DIARIES`. The first line of each is long.
const DIARIES: u32 = 200;
/// The bytes of those, as events and as rows.
const SHARD_BYTES: u64 = 1_600_000;
/// The longest timeout that a merge has to outlast, which is that of a backup's part.
const LONG: Duration = Duration::from_secs(60);
/// A step that takes longer counts as endless.
const STEP_TIMEOUT: Duration = Duration::from_secs(1_200);
/// The default deadline of an ask.
const USUAL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const ROW_BYTES: &str = "synod_entity_row_bytes";

/// Has each line twice: in its state, and as a row.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Diary(Vec<String>);

#[entity("diary")]
impl Diary {
    fn apply(&mut self, line: String) {
        self.0.push(line);
    }

    pub(crate) fn write(diary: &mut Live<Self>, number: u32) {
        diary.persist(line_of(number));
        LINES.put(diary, number, line_of(number));
    }

    pub(crate) fn write_large_row(diary: &mut Live<Self>, number: u32) {
        LINES.put(diary, number, "x".repeat(32 << 10));
    }

    pub(crate) fn lines(diary: &Live<Self>) -> (Vec<String>, Vec<String>) {
        (diary.0.clone(), LINES.range(..).iter(diary).map(|(_, line)| line).collect())
    }
}

fn line_of(number: u32) -> String {
    format!("{number:8}").repeat(if number < DIARIES { 500 } else { 50 })
}

/// All diaries are in shard 0.
fn diary_at(world: &World, node: &str, number: u32) -> DiaryRef {
    world.node(node).entities_of::<Diary>().unwrap().get(id_in("diary", &number.to_string(), 0))
}

fn speed(world: &World, node: &str) -> DiskSpeed {
    world.simulation.disk_speed(&named(node))
}

/// Restarts the hosts with a budget, and writes the first lines of so many diaries.
async fn fill(world: &World, budget: usize, diaries: u32) {
    world.restart(Some(Kinds::default().entity::<Diary>().with_memory_budget(budget))).await;
    for number in 0..diaries {
        write_line(world, number).await;
    }
    seconds(5).await;
}

async fn write_line(world: &World, number: u32) {
    let written = diary_at(world, "writer", number % DIARIES).write(number).deadline(TIMEOUT).await;
    assert!(written.is_ok(), "seed {}: line {number}: {written:?}", world.simulation.seed());
}

/// Compares a diary with the model, after a number of lines in this range was written.
async fn check_diary(world: &World, node: &str, diary: u32, written: RangeInclusive<u32>) {
    let seed = world.simulation.seed();
    let read = diary_at(world, node, diary).lines().deadline(TIMEOUT).await;
    let (state, rows) = read.unwrap_or_else(|error| panic!("seed {seed}: diary {diary}: {error}"));
    let model = |count: u32| Vec::from_iter((diary..count).step_by(DIARIES as usize).map(line_of));
    let fits = state.starts_with(&model(*written.start())) && model(*written.end()).starts_with(&state);
    assert!(fits && state == rows, "seed {seed}: diary {diary} differs after {written:?} lines");
}

async fn ends<T>(world: &World, step: &str, work: impl Future<Output = T>) -> T {
    let ended = timeout(STEP_TIMEOUT, work).await;
    ended.unwrap_or_else(|_| panic!("seed {}: {step} does not end", world.simulation.seed()))
}

/// Only a request that ends soon after the crash may miss the usual deadline.
async fn in_time(world: &World, crashed: &Cell<Option<Instant>>, request: impl Future<Output = ()>) {
    let began = Instant::now();
    request.await;
    let (took, follows_crash) = (began.elapsed(), crashed.get().is_some_and(|at| at.elapsed() <= TIMEOUT));
    assert!(
        took <= USUAL_TIMEOUT || follows_crash,
        "seed {}: a request took {took:?}",
        world.simulation.seed()
    );
}

/// Waits for the end of a node's next merge.
async fn merged(world: &World, node: &str) {
    let before = world.gauge(node, ROW_BYTES);
    ends(world, "a merge", poll_until(POLL_INTERVAL, &|| world.gauge(node, ROW_BYTES) > before)).await;
}

/// Starts `d`, and lets it take the shards of `a`.
async fn begin_move(world: &World) {
    world.start("d").await;
    seconds(5).await;
    world.entities().drain("a").await.unwrap();
}

async fn moved(world: &World) {
    let is_moved = |nodes: &[String]| nodes.iter().any(|it| it == "d") && nodes.iter().all(|it| it != "a");
    while world.gauge("d", ROW_BYTES) == 0
        || !world.entities().shards().await.iter().any(|it| it.shard == 0 && is_moved(&it.nodes))
    {
        sleep(POLL_INTERVAL).await;
    }
}

/// Takes a backup, and moves the shard during a crash. Gives the backup, and how many lines it may have.
async fn operate(
    world: &World,
    rng: &mut Prng,
    written: &Cell<u32>,
    crashed: &Cell<Option<Instant>>,
) -> (Vec<u8>, RangeInclusive<u32>) {
    let (seed, node, began) = (world.simulation.seed(), world.node("writer"), Instant::now());
    sleep(rng.duration(LONG / 4, LONG / 2)).await;
    let before = written.get();
    let backup = ends(world, "the backup", back_up(&node, ClusterBackupOptions::default())).await;
    let backup = (backup.unwrap_or_else(|error| panic!("seed {seed}: {error}")), before..=written.get() + 1);
    assert!(began.elapsed() < LONG, "seed {seed}: the backup waited for the merge");
    merged(world, "b").await;
    if writes_runs(seed) {
        assert!(
            began.elapsed() < LONG + USUAL_TIMEOUT,
            "seed {seed}: a flush took as long as a merge of all"
        );
        world.await_merged_runs().await;
    } else {
        assert!(began.elapsed() > LONG, "seed {seed}: the merge was not slow");
    }

    begin_move(world).await;
    sleep(rng.duration(Duration::ZERO, LONG / 2)).await;
    let victim = *rng.pick(&["b", "c", "d"]).expect("there are some");
    world.kill(victim);
    crashed.set(Some(Instant::now()));
    seconds(rng.between(1, 5)).await;
    world.start(victim).await;
    ends(world, "the move", moved(world)).await;
    backup
}

/// Reads at another node while more is written than the budget allows.
async fn read_beside_a_burst(world: &World, written: u32) {
    let (diary, has_ended) = (diary_at(world, "writer", DIARIES), Cell::new(false));
    let write = async |number: u32| {
        // The first ones use the budget up.
        seconds(u64::from(number >= 48)).await;
        diary.write_large_row(number % 48).deadline(STEP_TIMEOUT).await.unwrap();
    };
    let writing = async {
        join_all((0..200).map(write)).await;
        has_ended.set(true);
    };
    let reading = async {
        for number in 0..5 {
            seconds(1).await;
            check_diary(world, "b", number, written..=written).await;
        }
        assert!(!has_ended.get(), "seed {}: no writer has waited", world.simulation.seed());
        for host in HOSTS.into_iter().filter(|host| *host != "e") {
            speed(world, host).set(0);
        }
    };
    join(writing, reading).await;
}

#[test]
#[ignore = "slow"]
fn each_backup_move_and_restore_ends_under_steady_writes() {
    for seed in with_run_seeds(seeds_or(0..1)) {
        run_cluster(&NAMES, seed, async |world| {
            let (mut rng, written, is_over) = (Prng::new(seed), Cell::new(DIARIES), Cell::new(false));
            fill(&world, rng.between(0, 16 << 10) as usize, DIARIES).await;
            for host in HOSTS {
                speed(&world, host).set(rng.between(20 << 20, 100 << 20));
                // A merge reads the shard, writes it, and reads it back.
                let bytes_per_second = 3 * SHARD_BYTES / rng.between(70, 90);
                for worker in ["snapshots", "flushes", "merges", "small-merges"] {
                    speed(&world, host).set_for(worker, bytes_per_second);
                }
                speed(&world, host).set_for("transfers", SHARD_BYTES / rng.between(2, 15));
            }
            let crashed = Cell::new(None);
            let steady = async {
                while !is_over.get() {
                    in_time(&world, &crashed, write_line(&world, written.get())).await;
                    let count = written.get() + 1;
                    written.set(count);
                    let read = check_diary(&world, "writer", count * 7 % DIARIES, count..=count);
                    in_time(&world, &crashed, read).await;
                    sleep(Duration::from_millis(500)).await;
                }
            };
            let operating = async {
                let backup = operate(&world, &mut rng, &written, &crashed).await;
                is_over.set(true);
                backup
            };
            let ((), (backup, saved)) = join(steady, operating).await;
            read_beside_a_burst(&world, written.get()).await;
            for diary in 0..DIARIES {
                check_diary(&world, "writer", diary, written.get()..=written.get()).await;
            }

            let world = world.restore(&["e"], &["e"], &backup, &RestoreOptions::default()).await;
            let restored = async {
                while diary_at(&world, "writer", 0).lines().await.is_err() {
                    sleep(POLL_INTERVAL).await;
                }
            };
            ends(&world, "the restore", restored).await;
            for diary in 0..DIARIES {
                check_diary(&world, "writer", diary, saved.clone()).await;
            }
        });
    }
}

#[test]
#[ignore = "medium"]
fn neither_a_backup_nor_a_transfer_waits_for_a_merge() {
    run_cluster(&NAMES, 1, async |world| {
        fill(&world, 0, 30).await;
        let before = NAMES.map(|host| world.gauge(host, ROW_BYTES));
        for host in NAMES {
            speed(&world, host).set_for("snapshots", 1_000);
        }
        write_line(&world, 30).await;
        seconds(3).await;
        back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        begin_move(&world).await;
        ends(&world, "the transfer", poll_until(POLL_INTERVAL, &|| world.gauge("d", ROW_BYTES) > 0)).await;
        assert_eq!(["b", "c"].map(|host| world.gauge(host, ROW_BYTES)), before[1..], "the merges go on");
    });
}

#[test]
fn a_backup_outlasts_a_slow_count_of_the_records() {
    run_cluster(&["a"], 1, async |world| {
        world.restart(Some(kinds(1 << 30))).await;
        for part in 0..20 {
            let edit = |id: u32| (id_in("text", &format!("{part} {id}"), 0), vec!["x".repeat(8_000)]);
            Model::default().edit(&world, (0..25).map(edit).collect()).await;
        }
        world.restart(Some(kinds(0))).await;
        seconds(10).await;
        // Counting 4 MB takes longer than one piece may.
        speed(&world, "a").set_for("key-reads", 180_000);
        let relief = async {
            seconds(30).await;
            speed(&world, "a").set(0);
        };
        let node = world.node("writer");
        let (backup, ()) = join(back_up(&node, ClusterBackupOptions::default()), relief).await;
        assert!(contents(&backup.unwrap()).parts.iter().any(|part| part.bytes > 4_000_000));
    });
}

#[test]
fn bytes_take_virtual_time_only_on_a_disk_with_a_speed() {
    for (bytes_per_second, expected_seconds) in [(0, 0), (100, 20)] {
        let outcome = simulate(1, &["a"], async |simulation| {
            simulation.disk_speed(&named("a")).set(bytes_per_second);
            let env = simulation.boot(&named("a"));
            let (disk, worker) = (env.disk.clone().unwrap(), env.spawner.worker("test").unwrap());
            let (same, (done, ended)) = (worker.clone(), tokio::sync::oneshot::channel::<()>());
            worker.submit(Box::new(move || {
                let file = disk.open(std::path::Path::new("file"), true).unwrap();
                file.write_at(0, &[1; 1_000]).unwrap();
                file.read_at(0, &mut [0; 1_000]).unwrap();
                same.conclude_job(Box::new(move || done.send(()).unwrap()));
            }));
            ended.await.unwrap();
        });
        assert_eq!(outcome.simulated.as_secs(), expected_seconds);
    }
}
