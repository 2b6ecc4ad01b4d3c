//! The levels `quorum` and `eventual` under the simulator. `SYNOD_SEEDS=A..B` sweeps other seeds.

use synod_protocols::sim::{FaultKind, Profile, Report};
use synod_protocols::store::Conflicts;
use synod_protocols::store::invariants::{Guarantee, Resolution, check};
use synod_protocols::store::quorum::QuorumLevel;
use synod_protocols::store::quorum::simulation::{QuorumRun, QuorumRunOptions, run};

const QUICK: std::ops::Range<u64> = 0..12;

/// Every third seed uses last-writer-wins.
fn run_seed(seed: u64, level: QuorumLevel, profile: Profile) -> QuorumRun {
    let conflicts = if seed % 3 == 2 { Conflicts::LastWriterWins } else { Conflicts::Siblings };
    let mut options = QuorumRunOptions::new(level, conflicts);
    options.profile = profile;
    let outcome = run(seed, &options);
    if let Some(violation) = &outcome.violation {
        panic!("SYNOD_SEEDS={seed}..{} replays this.\n{violation}", seed + 1);
    }
    outcome
}

/// Sweeps a level, and returns in how many seeds a read was stale.
fn sweep(level: QuorumLevel, paths: &[&str]) -> Option<usize> {
    let (mut report, mut stale) = (Report::default(), 0);
    for seed in crate::seeds::seeds_or(QUICK) {
        let it = run_seed(seed, level, Profile::Swarm);
        report.add(it.simulated, it.events, it.commands, &it.faults, &it.reached);
        stale += usize::from(
            seed % 3 != 2 && check(Guarantee::Regular, Resolution::Siblings, &it.history).is_err(),
        );
    }
    println!("{report}");
    if report.seeds < QUICK.end {
        return None;
    }
    for kind in [FaultKind::Crash, FaultKind::LostDisk, FaultKind::Loss] {
        assert!(report.faults.count(kind).injected > 0, "{kind} never struck");
    }
    for path in ["store: a move ended", "store: tombstones were collected"].iter().chain(paths) {
        assert!(report.reached.get(path).is_some_and(|count| *count > 0), "never: {path}");
    }
    assert!(report.commands.ok > report.commands.total() / 2, "{:?}", report.commands);
    Some(stale)
}

#[test]
fn the_first_seeds_pass() {
    for seed in 0..2 {
        run_seed(seed, [QuorumLevel::Quorum, QuorumLevel::Eventual][seed as usize % 2], Profile::Swarm);
    }
}

#[test]
#[ignore = "step sweep_quorums: chooses its seeds"]
fn quorum_is_regular_in_every_seed() {
    sweep(QuorumLevel::Quorum, &[]);
}

#[test]
#[ignore = "step sweep_quorums: chooses its seeds"]
fn eventual_converges_in_every_seed_and_is_not_regular() {
    assert_ne!(sweep(QuorumLevel::Eventual, &["store: a hint was delivered"]), Some(0));
}

#[test]
fn the_final_sync_reaches_a_node_whose_messages_were_held_for_seconds() {
    run_seed(1_798_481_874_211, QuorumLevel::Quorum, Profile::Swarm);
}

#[test]
#[ignore = "slow"]
fn without_faults_every_request_succeeds_and_a_seed_repeats() {
    for level in [QuorumLevel::Quorum, QuorumLevel::Eventual] {
        let outcome = run_seed(1, level, Profile::Calm);
        assert_eq!(outcome.commands.ok, outcome.commands.total());
        assert_eq!(outcome.hash, run_seed(1, level, Profile::Calm).hash);
    }
}
