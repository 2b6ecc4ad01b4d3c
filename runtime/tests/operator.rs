//! A cluster whose operator acts at random, while clients use its map, a group, a service, its registers and its entities at every node.
//!
//! No read may miss an acknowledged write unless a command said so. Replicas agree, a node that is ready answers, and `status` fails exactly
//! while something is wrong. `outcomes` has a second sweep, which judges the verdict and the probes by what users get.

mod checks;
mod clients;
mod disasters;
mod fleet;
mod oracle;
mod outcomes;
pub(crate) mod program;
mod steps;
mod traffic;

use std::time::Duration;

use synod::sim::{for_each_seed, simulate};
use tokio::time::{Instant, sleep};

use crate::operator::clients::Kind;
use crate::operator::fleet::{Disk, Fleet, Layout, NAMES};
use crate::operator::steps::Step;

/// Each seed takes half of these.
const STEPS: [Step; 12] = [
    Step::KillAll,
    Step::RollingRestart,
    Step::ChangeAddresses,
    Step::MoveVotes,
    Step::Drain,
    Step::Remove,
    Step::LoseDisk,
    Step::Unmount(Kind::Map),
    Step::Unmount(Kind::Service),
    Step::Unmount(Kind::Entities),
    Step::UnmountAlone,
    Step::SwapDisks,
];

#[test]
#[ignore = "slow"]
fn no_seed_loses_a_write_or_hides_a_problem() {
    for_each_seed(0..2, |seed| {
        simulate(seed, &NAMES, |simulation| async move {
            let fleet = Fleet::new(simulation, if seed % 2 == 0 { Layout::Split } else { Layout::Grown });
            let (steps, begun) = (steps(&fleet), Instant::now());
            let operator = async {
                fleet.found_cluster().await;
                for step in steps {
                    println!("seed {seed}, after {:.0?}: {step:?}", begun.elapsed());
                    Box::pin(fleet.take(step)).await;
                }
            };
            Box::pin(fleet.with_clients(operator)).await;
        });
    });
}

/// The steps of one seed. The first ones need founders that still have the votes and shards that they began with.
fn steps(fleet: &Fleet) -> Vec<Step> {
    let first = match fleet.layout {
        Layout::Split => vec![Step::Unmount(Kind::Group), Step::UnmountAlone, Step::SwapDisks],
        Layout::Grown => vec![Step::LoseLoneFounder],
        Layout::Uniform => Vec::new(),
    };
    let mut rest = fleet.draw(STEPS.len() / 2, STEPS);
    // Only a new cluster brings back what a recovery leaves out.
    let disaster =
        fleet.pick([&[Step::Recover, Step::Restore][..], &[Step::Recover, Step::Restore], &[Step::Restore]]);
    let at = fleet.pick(0..=rest.len());
    rest.splice(at..at, disaster.iter().copied());
    [fleet.draw(usize::MAX, first), rest].concat()
}

#[test]
fn founders_wait_for_each_other_unless_a_setting_says_otherwise() {
    simulate(1, &NAMES, |simulation| async move {
        let fleet = Fleet::new(simulation, Layout::Split);
        fleet.restart(&["a", "b"], Disk::Own);
        sleep(Duration::from_secs(10)).await;
        let waiting = fleet.member("a").await;
        assert!(!fleet.write(&waiting, Kind::Map).await && !fleet.write(&waiting, Kind::Registers).await);
        let problems = waiting.node.problems().await;
        assert!(problems[0].text.contains("and c did not"), "{problems:?}");
        assert!(problems.iter().all(|problem| problem.service != "registers"), "{problems:?}");

        for name in ["a", "b"] {
            fleet.files.borrow_mut().get_mut(name).unwrap().founds_with_majority = true;
        }
        fleet.restart(&["a", "b"], Disk::Own);
        let first = fleet.member("a").await;
        fleet.eventually("a majority founds", async || fleet.write(&first, Kind::Map).await).await;
        fleet.restart(&["c"], Disk::Own);
        let third = fleet.member("c").await;
        fleet.eventually("the third one follows", async || fleet.read(&third, Kind::Map, 0).await).await;
        sleep(Duration::from_secs(1)).await;
        assert!(first.cluster.identity().is_some() && first.cluster.identity() == third.cluster.identity());

        // c is the only host so far, and a keeps no shard.
        let problem = first.node.readiness().await.expect_err("no shard has a host");
        assert_eq!(problem.service, "shards");
        fleet.restart(&["d"], Disk::Own);
        fleet.eventually("it finds a host", async || first.is_ready().await).await;
    });
}
