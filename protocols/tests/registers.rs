//! Registers under simulation: a sweep of seeds, and the proof that faults really struck.
//!
//! `SYNOD_SEEDS="A..B"` sweeps other seeds.

use synod_protocols::paxos::registers::simulation::{Options, Outcome, run};
use synod_protocols::sim::{FaultKind, Profile, Report};

use crate::seeds::seeds_or;

const QUICK: std::ops::Range<u64> = 0..60;

fn run_seed(seed: u64, options: &Options) -> Outcome {
    let outcome = run(seed, options);
    if let Some(failure) = &outcome.failure {
        panic!("SYNOD_SEEDS={seed}..{} replays this.\n{failure}", seed + 1);
    }
    outcome
}

#[test]
fn the_first_seeds_pass() {
    for seed in 0..10 {
        run_seed(seed, &Options::default());
    }
}

#[test]
#[ignore = "step sweep_registers: chooses its seeds"]
fn no_seed_breaks_a_rule_and_every_fault_strikes() {
    let mut report = Report::default();
    for seed in seeds_or(QUICK) {
        let it = run_seed(seed, &Options::default());
        report.add(it.simulated, it.events, it.commands, &it.faults, &it.reached);
    }
    println!("{report}");
    if report.seeds >= QUICK.count() as u64 {
        for kind in [FaultKind::LostWrites, FaultKind::LostDisk, FaultKind::Partition, FaultKind::Pause] {
            assert!(report.faults.count(kind).injected > 0, "{kind} never struck");
        }
        assert!(report.commands.ok > report.commands.total() / 2, "{:?}", report.commands);
    }
}

#[test]
#[ignore = "slow"]
fn on_a_calm_day_every_request_is_answered() {
    for seed in 0..10 {
        let outcome = run_seed(seed, &Options { profile: Profile::Calm, ..Options::default() });
        let commands = outcome.commands;
        assert!(commands.ok > 0 && commands.ok == commands.total(), "{commands:?}");
    }
}
