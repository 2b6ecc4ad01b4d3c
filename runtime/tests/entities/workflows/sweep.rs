//! Random workflows while nodes fail, links break, clocks drift and shards move.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::entities::{WorkflowHandle, WorkflowOptions};
use tokio::time::sleep;

use crate::entities::sweep::{seeds, trouble, trouble_while_shards_move};
use crate::entities::workflows::job::Action::{Ask, Call, Change, Join, Race, Signal, Sleep};
use crate::entities::workflows::job::{Attempt, JobFollow, Shared, Site, Step, kinds, results, step};
use crate::entities::world::{NAMES, World, run, run_cluster, with_run_seeds};

const JOBS: [&str; 4] = ["ann", "bob", "cid", "dot"];

/// One that a caller has started.
struct Started {
    workflow: WorkflowHandle<JobFollow>,
    steps: Vec<Step>,
    is_cancelled: bool,
}

fn random_steps(rng: &mut Prng) -> Vec<Step> {
    let random = |number| {
        let (name, action) = match rng.below(10) {
            0 | 1 => ("change", Change),
            2 | 3 => ("ask", Ask((*rng.pick(&JOBS).unwrap()).to_owned())),
            4..8 => ("call", Call),
            8 => ("sleep", Sleep(rng.below(2_500))),
            _ => ("signal", Signal(rng.below(2_500))),
        };
        step(&format!("{name}{number}"), action)
    };
    let mut steps: Vec<Step> = (0..5).map(random).collect();
    steps
        .insert(rng.below(5) as usize, if rng.chance(0.5) { step("race", Race) } else { step("join", Join) });
    steps
}

/// Starts workflows, and signals or cancels some. It repeats each request until it knows the outcome.
async fn caller(site: &Site, number: u64, pace: Duration, is_over: &Cell<bool>) -> Vec<Started> {
    let (mut rng, mut started) = (Prng::fork(site.world.simulation.seed(), 200 + number), Vec::new());
    while !is_over.get() {
        let (id, steps) = (format!("{number}-{}", started.len()), random_steps(&mut rng));
        let job = site.job(rng.pick(&JOBS).unwrap());
        let workflow = loop {
            match job.follow(steps.clone()).start(&id).await {
                Err(WorkflowError::Ask(_)) => {}
                other => break other.unwrap(),
            }
        };
        sleep(rng.duration(Duration::ZERO, pace)).await;
        let is_cancelled = rng.chance(0.3);
        // Either may be too late.
        let _ = match steps.iter().find(|step| step.name.starts_with("signal")) {
            _ if is_cancelled => workflow.cancel().await,
            Some(step) => workflow.signal(&step.name, "go").await,
            None => Ok(()),
        };
        started.push(Started { workflow, steps, is_cancelled });
    }
    started
}

/// Gives the number of workflows, of repeated attempts, and of cancels that took effect.
async fn story(world: World, moves: bool) -> [usize; 3] {
    let (seed, outside, is_over) = (world.simulation.seed(), Shared::default(), Cell::new(false));
    let joined = vec![step("change-j", Change), step("ask-j", Ask("ann".into())), step("call-j", Call)];
    let racing =
        vec![step("race-ask", Ask("bob".into())), step("race-call", Call), step("race-sleep", Sleep(15))];
    outside.lock().branches.extend([("join".to_owned(), joined), ("race".to_owned(), racing)]);
    outside.lock().failing = 7;
    // The function goes on after an error. Only the lax runs of earlier releases need not say so after a cancel.
    let (is_lax, kinds) = (seed % 2 == 0, kinds(&outside, WorkflowOptions::default()));
    outside.lock().goes_on_after_cancel = !is_lax;
    world.restart(Some(if is_lax { kinds.with_lax_workflow_starts() } else { kinds })).await;
    let (site, pace) = (Site { world, outside }, Duration::from_millis(if moves { 1_500 } else { 400 }));
    let faults = async {
        if moves {
            trouble_while_shards_move(&site.world, seed).await
        } else {
            trouble(&site.world, seed).await
        }
        site.world.simulation.weather(NetworkConfig::calm());
        is_over.set(true);
    };
    let (started, ()) =
        join(join_all((0..3).map(|number| caller(&site, number, pace, &is_over))), faults).await;
    let mut ended = BTreeMap::new();
    for Started { workflow, steps, is_cancelled } in started.into_iter().flatten() {
        let (id, results) = (workflow.raw().id().to_owned(), results(&workflow).await);
        // A join has one result, in which each branch may have the cancel.
        let cancels = results.iter().filter(|result| result.contains("cancelled")).count();
        assert!(results.len() == steps.len() && cancels <= usize::from(is_cancelled), "{id}: {results:?}");
        ended.insert(id, results);
    }
    let mut notes = Vec::new();
    for job in JOBS {
        notes.extend(site.notes(job).await);
    }
    let attempts = site.outside.lock().attempts.clone();
    check_entity_steps(&ended, notes);
    let cancels = ended.values().filter(|results| results.concat().contains("cancelled")).count();
    [ended.len(), check_calls(&ended, &attempts), cancels]
}

/// Each step with its result, as `(workflow, step, result)`.
fn all_steps(ended: &BTreeMap<String, Vec<String>>) -> impl Iterator<Item = (&str, &str, &str)> {
    ended.iter().flat_map(|(id, results)| {
        let steps = results.iter().flat_map(|result| result.split(' ')).filter_map(|it| it.split_once('='));
        steps.map(move |(step, result)| (id.as_str(), step, result))
    })
}

/// Each has taken effect once, with the result that the workflow got. The loser of a race has at most one effect.
fn check_entity_steps(ended: &BTreeMap<String, Vec<String>>, mut notes: Vec<String>) {
    let steps: BTreeSet<_> = notes.iter().map(|note| note.split('=').next()).collect();
    assert_eq!(steps.len(), notes.len(), "a step took effect twice: {notes:?}");
    notes.retain(|note| !note.contains("race-ask"));
    notes.sort();
    let effects = all_steps(ended).filter(|(_, step, result)| {
        (step.starts_with("change") || step.starts_with("ask")) && !result.starts_with("cancelled")
    });
    let expected: BTreeSet<String> =
        effects.map(|(id, step, result)| format!("{id} {step}={result}")).collect();
    assert_eq!(notes, Vec::from_iter(expected));
}

/// Each has one key of its own, and began after results that lasted. Gives the number of repeated attempts.
fn check_calls(ended: &BTreeMap<String, Vec<String>>, attempts: &[Attempt]) -> usize {
    let mut keys = BTreeMap::new();
    for attempt @ Attempt { workflow, step, key, after } in attempts {
        assert_eq!(*keys.entry((workflow.as_str(), step.as_str())).or_insert(key), key, "{attempt:?}");
        assert!(ended[workflow].starts_with(after), "{attempt:?} is not of {:?}", ended[workflow]);
    }
    assert_eq!(BTreeSet::from_iter(keys.values()).len(), keys.len(), "two steps have one key");
    for (id, step, result) in all_steps(ended).filter(|(_, step, _)| step.starts_with("call")) {
        assert_eq!(keys.contains_key(&(id, step)), result != "cancelled:NotExecuted", "{id} {step}={result}");
    }
    attempts.len() - keys.len()
}

#[test]
#[ignore = "slow"]
fn each_step_takes_effect_as_promised_and_each_workflow_ends() {
    let mut totals = [0; 3];
    // The first seed also runs with shards that move, which takes longer.
    for (seed, moves) in with_run_seeds(seeds()).map(|seed| (seed, false)).chain([(seeds().start, true)]) {
        println!("SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        let story = |world| story(world, moves);
        let counts = if moves { run_cluster(&NAMES, seed, story) } else { run(seed, story) };
        totals = std::array::from_fn(|place| totals[place] + counts[place]);
    }
    println!("workflows, repeated attempts, cancels: {totals:?}");
    assert!(totals.iter().all(|total| *total > 0), "{totals:?}");
}
