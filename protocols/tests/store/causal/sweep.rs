//! Causal replicas under simulation. `SYNOD_SEEDS="A..B"` sweeps other seeds.

use synod_protocols::sim::{FaultKind, Profile, Report};
use synod_protocols::store::causal::simulation::{CausalOptions, CausalOutcome, RARE_PATHS, run};
use synod_protocols::store::invariants::{Guarantee, Resolution, check};

const QUICK: std::ops::Range<u64> = 0..60;

fn run_seed(seed: u64, profile: Profile) -> (CausalOutcome, Resolution) {
    let mut options = CausalOptions::default();
    options.profile = profile;
    options.resolution = [Resolution::Siblings, Resolution::LastWriterWins][seed as usize % 2];
    let outcome = run(seed, &options);
    if let Some(failure) = &outcome.failure {
        panic!("SYNOD_SEEDS={seed}..{} replays this: {failure}", seed + 1);
    }
    (outcome, options.resolution)
}

#[test]
fn the_first_seeds_pass() {
    for seed in 0..2 {
        run_seed(seed, Profile::Swarm);
    }
}

#[test]
#[ignore = "slow"]
fn no_seed_breaks_causal_order_and_some_have_stale_reads() {
    let (mut report, mut stale) = (Report::default(), 0);
    report.expect(RARE_PATHS);
    let seeds = crate::seeds::seeds_or(QUICK);
    for seed in seeds.clone() {
        let (it, resolution) = run_seed(seed, Profile::Swarm);
        report.add(it.simulated, it.events, it.commands, &it.faults, &it.reached);
        stale += u64::from(check(Guarantee::Regular, resolution, &it.history).is_err());
    }
    println!("{report}{stale} seeds are not regular");
    if seeds == QUICK {
        for kind in [FaultKind::LostWrites, FaultKind::LostDisk, FaultKind::Partition, FaultKind::Pause] {
            assert!(report.faults.count(kind).injected > 0, "{kind} never struck");
        }
        assert!(report.reached.values().all(|count| *count > 0), "{report}");
        assert!(report.commands.ok > report.commands.total() / 2 && stale > 0, "{report}");
    }
}

#[test]
fn replicas_converge_when_two_of_them_hold_alternate_pushes_of_a_lost_disk() {
    run_seed(1_798_491_293_644, Profile::Swarm);
}

#[test]
fn replicas_converge_when_pushes_of_a_lost_disk_come_seconds_late() {
    run_seed(500_005_698, Profile::Swarm);
}

#[test]
fn a_transfer_that_begins_again_takes_no_key_from_its_earlier_snapshot() {
    run_seed(700_005_466, Profile::Swarm);
}

#[test]
#[ignore = "slow"]
fn without_faults_every_request_is_answered_and_no_snapshot_is_needed() {
    for seed in 0..4 {
        let (outcome, _) = run_seed(seed, Profile::Calm);
        assert!(
            outcome.commands.ok > 0 && outcome.commands.ok == outcome.commands.total(),
            "{:?}",
            outcome.commands
        );
        assert!(!outcome.reached.contains_key("causal: a snapshot is merged"), "seed {seed}");
    }
}
