//! Injects faults into the cluster, ends them, and records the outcome of each.

use std::thread;
use std::time::{Duration, Instant};

use synod::protocols::prng::Prng;

use super::cluster::ChaosCluster;
use super::corruption::Corruption;
use super::injection::{Injection, Links, Targets};
use super::recorder::{Recorder, RecoveryTimerId};
use super::run_card::{InjectionOutcome, InjectionRecord};
use super::schedule::shuffle;
use super::small_disk::SmallDisk;
use crate::failure::Failure;

/// How long a node with a damaged log may take to say so, or to be well.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const CORRUPTIONS: &str = "synod_log_corruptions_total";

/// Injects faults, as Jepsen's process of that name does.
pub(super) struct Nemesis<'a> {
    pub(super) recorder: &'a Recorder,
    pub(super) prng: Prng,
    /// The node on the small disk, or why there is none.
    pub(super) small_disk: Result<(usize, SmallDisk), String>,
    pub(super) entries: Vec<InjectionRecord>,
}

/// An injection under way.
pub(super) struct Active {
    entry: usize,
    undo: Undo,
}

/// What has to be taken back.
enum Undo {
    Restart(Vec<usize>),
    Resume(Vec<usize>),
    Clear { struck: u64 },
    Empty(usize),
    Mend(usize, Corruption),
    Nothing,
}

impl Nemesis<'_> {
    /// Begins an injection.
    ///
    /// # Errors
    /// When the cluster is beyond help.
    pub(super) fn begin(
        &mut self,
        cluster: &mut ChaosCluster,
        injection: &Injection,
    ) -> Result<Active, Failure> {
        let (words, undo, outcome) = match injection {
            Injection::Kill(aim) => {
                let targets = self.targets(cluster, *aim);
                targets.iter().for_each(|&node| cluster.kill(node));
                (Self::names(cluster, &targets), Undo::Restart(targets), self.installed())
            }
            Injection::Pause(aim) => {
                let targets = self.targets(cluster, *aim);
                targets.iter().for_each(|&node| cluster.pause(node));
                (Self::names(cluster, &targets), Undo::Resume(targets), self.installed())
            }
            Injection::LinkConditions(_, ways, conditions) => {
                let (struck, pairs) = (cluster.proxy.struck(), self.pairs(cluster, *ways));
                cluster.proxy.set(&pairs, *conditions);
                let words: Vec<String> =
                    pairs.iter().map(|(from, to)| format!("{}>{}", from + 1, to + 1)).collect();
                (words.join(" "), Undo::Clear { struck }, self.installed())
            }
            Injection::DiskFull => self.fill(cluster)?,
            Injection::Corrupt => self.corrupt(cluster),
        };
        self.recorder.note(injection.fault().name(), &format!("{injection}: {words}"));
        self.entries.push(InjectionRecord {
            fault: injection.fault(),
            words: format!("{injection}: {words}"),
            outcome,
        });
        Ok(Active { entry: self.entries.len() - 1, undo })
    }

    /// Takes an injection back.
    ///
    /// # Errors
    /// When the cluster is beyond help.
    pub(super) fn end(&mut self, cluster: &mut ChaosCluster, active: Active) -> Result<(), Failure> {
        let fault = self.entries[active.entry].fault;
        let outcome = match active.undo {
            Undo::Nothing => return Ok(()),
            Undo::Restart(targets) => {
                for node in targets {
                    cluster.restart(node)?;
                }
                None
            }
            Undo::Resume(targets) => {
                targets.iter().for_each(|&node| cluster.resume(node));
                None
            }
            Undo::Clear { struck } => {
                cluster.proxy.clear();
                (cluster.proxy.struck() == struck)
                    .then(|| InjectionOutcome::Idle("no datagram came that way".to_owned()))
            }
            Undo::Empty(node) => self.empty(cluster, node)?,
            Undo::Mend(node, damage) => {
                Some(Self::mend(cluster, node, &damage, self.entries[active.entry].mark())?)
            }
        };
        if let Some(outcome) = outcome {
            self.entries[active.entry].outcome = outcome;
        }
        self.recorder.note(fault.name(), "over");
        Ok(())
    }

    fn installed(&self) -> InjectionOutcome {
        InjectionOutcome::Installed { mark: self.recorder.mark(), finding: None }
    }

    /// Kills the node on the small disk, takes the room away, and starts it again.
    fn fill(&mut self, cluster: &mut ChaosCluster) -> Result<(String, Undo, InjectionOutcome), Failure> {
        let (node, disk) = match &self.small_disk {
            Ok((node, disk)) => (*node, disk),
            Err(reason) => {
                return Ok((String::new(), Undo::Nothing, InjectionOutcome::Skipped(reason.clone())));
            }
        };
        cluster.kill(node);
        let filled = disk.fill();
        cluster.restart(node)?;
        let name = cluster.places[node].name.clone();
        Ok(match filled {
            Ok(()) => (name, Undo::Empty(node), self.installed()),
            Err(reason) => (name, Undo::Nothing, InjectionOutcome::Skipped(reason)),
        })
    }

    /// Gives the room back. It was missed only by a node that ran without it, and says so or could not keep up with the others.
    fn empty(&self, cluster: &mut ChaosCluster, node: usize) -> Result<Option<InjectionOutcome>, Failure> {
        let Ok((_, disk)) = &self.small_disk else { return Ok(None) };
        let deadline = Instant::now() + DETECTION_TIMEOUT;
        let mut status = cluster.wait_for_status(node);
        while status.is_none() && cluster.ended(node).is_none() && Instant::now() < deadline {
            thread::sleep(POLL_INTERVAL);
            status = cluster.wait_for_status(node);
        }
        let committed =
            (0..cluster.nodes()).filter_map(|node| Some(cluster.status(node)?.commit_index)).max();
        disk.empty().map_err(|reason| Failure::new(format!("the small disk stays full: {reason}")))?;
        let idle = match status {
            Some(status) if status.disk_full || Some(status.applied_index) < committed => return Ok(None),
            Some(_) => "the node kept up all the same",
            None => "the node did not run while there was no room",
        };
        Ok(Some(InjectionOutcome::Idle(idle.to_owned())))
    }

    /// Kills a follower and damages its log.
    fn corrupt(&mut self, cluster: &mut ChaosCluster) -> (String, Undo, InjectionOutcome) {
        let leader = cluster.leader();
        let mut nodes: Vec<usize> = (0..cluster.nodes()).filter(|&node| Some(node) != leader).collect();
        shuffle(&mut nodes, &mut self.prng);
        let Some(&node) = nodes.first() else {
            let reason = "there is no follower".to_owned();
            return (reason.clone(), Undo::Nothing, InjectionOutcome::Skipped(reason));
        };
        cluster.kill(node);
        let place = &cluster.places[node];
        match Corruption::strike(&place.data()) {
            Ok(damage) => {
                let words = format!("{}, byte {} of {}", place.name, damage.offset, damage.path.display());
                (words, Undo::Mend(node, damage), self.installed())
            }
            Err(reason) => (place.name.clone(), Undo::Restart(vec![node]), InjectionOutcome::Skipped(reason)),
        }
    }

    /// Starts the damaged node, and sees what it makes of that.
    fn mend(
        cluster: &mut ChaosCluster,
        node: usize,
        damage: &Corruption,
        mark: Option<RecoveryTimerId>,
    ) -> Result<InjectionOutcome, Failure> {
        cluster.restart(node)?;
        let deadline = Instant::now() + DETECTION_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(crash) = cluster.ended(node) {
                damage.undo().map_err(|error| Failure::at(&damage.path, "put the byte back", error))?;
                let did = if crash.is_refusal() { "refused to start" } else { "crashed" };
                let finding = format!("it {did} ({}); the byte was put back by hand", crash.words());
                if !crash.is_refusal() {
                    cluster.remember(crash);
                }
                cluster.restart(node)?;
                return Ok(InjectionOutcome::found(mark, finding));
            }
            // A busy node may tell its status and not its counters: it is asked again.
            match cluster.wait_for_status(node).and_then(|_| cluster.counter(node, CORRUPTIONS)) {
                Some(0) => {
                    return Ok(InjectionOutcome::Unnoticed(format!(
                        "it started and counts no damage at byte {} of {}",
                        damage.offset,
                        damage.path.display()
                    )));
                }
                Some(_) => {
                    let finding = "it noticed and went on without what was damaged".to_owned();
                    return Ok(InjectionOutcome::found(mark, finding));
                }
                None => thread::sleep(POLL_INTERVAL),
            }
        }
        Ok(InjectionOutcome::Unnoticed(format!("it said nothing within {DETECTION_TIMEOUT:?}")))
    }

    fn targets(&mut self, cluster: &ChaosCluster, aim: Targets) -> Vec<usize> {
        let mut nodes = self.shuffled(cluster);
        match aim {
            Targets::Leader => vec![cluster.leader().unwrap_or(nodes[0])],
            Targets::Some(count) => {
                nodes.truncate(count);
                nodes
            }
            Targets::All => nodes,
        }
    }

    fn pairs(&mut self, cluster: &ChaosCluster, ways: Links) -> Vec<(usize, usize)> {
        let leader = cluster.leader();
        ways.pairs(&self.shuffled(cluster), leader)
    }

    fn shuffled(&mut self, cluster: &ChaosCluster) -> Vec<usize> {
        let mut nodes: Vec<usize> = (0..cluster.nodes()).collect();
        shuffle(&mut nodes, &mut self.prng);
        nodes
    }

    fn names(cluster: &ChaosCluster, nodes: &[usize]) -> String {
        nodes.iter().map(|&node| cluster.places[node].name.as_str()).collect::<Vec<_>>().join(" ")
    }
}
