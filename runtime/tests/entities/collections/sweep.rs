//! Generated scripts, whose answers have to be those of a `BTreeMap`. `SYNOD_SEEDS="A..B"` sweeps other seeds.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::node::LogOptions;
use synod::protocols::prng::Prng;
use synod::services::entities::{EntityCall, NodeEntities, TestEntity};
use tokio::time::{sleep, timeout};

use crate::entities::collections::shelf::{DEADLINE, Shelf, ShelfModel, Step, kinds, script, shelf};
use crate::entities::snapshot_disk::{MERGE_STEPS, SnapshotTrouble};
use crate::entities::sweep::{trouble, trouble_while_shards_move};
use crate::entities::world::{NAMES, World, id_in, run_cluster, run_on, with_run_seeds, writes_runs};
use crate::seeds::seeds_or;

async fn until_ok<T, E: std::fmt::Debug>(attempt: impl AsyncFn() -> Result<T, E>) -> T {
    let mut last = None;
    let attempts = async {
        loop {
            match attempt().await {
                Ok(answer) => break answer,
                Err(error) => last = Some(error),
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    let answer = timeout(DEADLINE, attempts).await;
    answer.unwrap_or_else(|_| panic!("no attempt succeeds: {last:?}"))
}

/// Writes to three shelves of one shard, and their partners in transactions, while `faults` runs, and checks them after a restart.
async fn follow_model(world: &World, pace: Duration, faults: impl Future<Output = ()>) {
    let is_over = Cell::new(false);
    let write = async |writer: u64| {
        let (seed, id) = (world.simulation.seed(), id_in("shelf", &writer.to_string(), 0));
        let (mut rng, mut model) = (Prng::fork(seed, writer), ShelfModel::default());
        let (partner, mut partners_model) = (id_in("shelf", &id, writer as u32), ShelfModel::default());
        for key in (0..).take_while(|_| !is_over.get()).map(|number: u32| number.to_string()) {
            let mut scripts = Vec::from_iter((0..=rng.below(4)).map(|_| script(&mut rng, 48, 2_500)));
            let (it, steps) = (shelf(world, &id), script(&mut rng, 48, 2_500));
            let answer = match rng.below(6) {
                0 => Some(until_ok(async || it.run(steps.clone()).idempotent(&key).await).await),
                1 => Some(until_ok(async || it.run_as_step(steps.clone()).run(&key).await).await),
                2 => {
                    let (own, theirs) = (script(&mut rng, 48, 2_500), script(&mut rng, 48, 2_500));
                    let (node, other) = (world.node("writer"), shelf(world, &partner));
                    let all = || (it.run(own.clone()), other.run(theirs.clone()), it.run(steps.clone()));
                    let seen = until_ok(async || node.transact(all()).idempotent(&key).await).await;
                    let expected = (model.run(&own), partners_model.run(&theirs));
                    assert_eq!((Ok(seen.0), Ok(seen.1)), expected, "seed {seed}: {id}: {own:?}, {theirs:?}");
                    Some(seen.2)
                }
                _ => None,
            };
            if let Some(answer) = answer {
                assert_eq!(Ok(answer), model.run(&steps), "seed {seed}: {id}: {steps:?}");
            }
            scripts[0].extend(rng.chance(0.1).then_some(Step::Fail));
            model.send(world, &id, &scripts).await;
            sleep(rng.duration(Duration::ZERO, pace)).await;
        }
        [(id, model), (partner, partners_model)]
    };
    let faults = async {
        faults.await;
        if writes_runs(world.simulation.seed()) {
            world.await_merged_runs().await;
        }
        is_over.set(true);
    };
    let (models, ()) = join(join_all((0..3).map(write)), faults).await;
    world.restart(None).await;
    for (id, mut model) in models.into_iter().flatten() {
        model.check(world, &id).await;
    }
}

#[test]
#[ignore = "slow"]
fn each_read_follows_a_model_under_faults_and_moves() {
    for seed in with_run_seeds(seeds_or(1..3)) {
        run_cluster(&NAMES, seed, async |world| {
            world.restart(Some(kinds(60_000 * (seed % 5) as usize))).await;
            if seed.is_multiple_of(2) {
                follow_model(&world, Duration::from_millis(400), trouble(&world, seed)).await;
            } else {
                follow_model(&world, Duration::from_secs(1), trouble_while_shards_move(&world, seed)).await;
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn each_read_follows_a_model_when_merges_of_the_only_copy_fail_or_crash() {
    for seed in with_run_seeds(seeds_or(0..1)) {
        run_on(&["a"], LogOptions::sim(), seed, async |world| {
            world.restart(Some(kinds(0))).await;
            let set = async |trouble, millis| {
                *world.disk("a").trouble.lock() = trouble;
                sleep(Duration::from_millis(millis)).await;
            };
            let faults = async {
                for step in 0..=MERGE_STEPS {
                    set(SnapshotTrouble::None, 1_000).await;
                    set(SnapshotTrouble::StopsAfter(step), 600).await;
                    world.restart(None).await;
                }
                set(SnapshotTrouble::None, 2_000).await;
                set(SnapshotTrouble::Full, 3_000).await;
                set(SnapshotTrouble::Garbles, 3_000).await;
                set(SnapshotTrouble::None, 6_000).await;
                assert!(world.gauge("a", "synod_entity_reruns_total{pool=\"default\"}") > 0);
            };
            follow_model(&world, Duration::from_millis(300), faults).await;
        });
    }
}

#[test]
fn each_read_follows_a_model_in_the_test_kit() {
    for seed in seeds_or(0..1) {
        let (mut rng, mut model, mut kit) =
            (Prng::new(seed), ShelfModel::default(), TestEntity::<Shelf>::new("one"));
        for round in 0..200 {
            let mut steps = script(&mut rng, 2_000, 4);
            steps.extend(rng.chance(0.1).then_some(Step::Fail));
            assert_eq!(kit.call(|it| it.run(steps.clone())), model.run(&steps), "seed {seed}: {steps:?}");
            if round % 40 == 0 {
                kit.restart().unwrap();
            }
        }
    }
}
