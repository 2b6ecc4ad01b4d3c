//! Generates faults of links, addresses, disks and machines in clusters of 3 to 7 nodes. The operator trusts each light and advice.

use std::cell::RefCell;
use std::panic::catch_unwind;
use std::time::Duration;

use futures_util::FutureExt;
use synod::internal::replace_member;
use synod::node::{NodeOperations, ProblemKind};
use synod::protocols::sim::NetworkConfig;
use synod::services::verdict::{Absence, Finding, Verdict};
use synod::sim::{Simulation, seeds, simulate};
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::captured_log::Log;
use crate::operator::clients::Kind;
use crate::operator::fleet::{Disk, File, Fleet, Layout, Name, TIMEOUT};
use crate::operator::oracle::{GRACE, LASTING, Observation, Oracle};
use crate::sim_nodes::named;

const MACHINES: [Name; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Story {
    OneLink,
    /// One node loses several of its links, or all.
    OneNode,
    /// Any links break, so a quorum may be lost.
    AnyLinks,
    Addresses,
    FullDisks,
    Machines,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MachineEvent {
    Lose,
    Remove,
    Add,
}

#[test]
#[ignore = "slow"]
fn no_seed_has_lights_that_differ_from_what_users_get() {
    let failed = Vec::from_iter(seeds(0..2).filter(|seed| !passes(*seed)));
    assert!(failed.is_empty(), "the seeds {failed:?} failed: SYNOD_SEEDS={} repeats the first", failed[0]);
}

/// Flapping links separate one voter of a shard from the other two, which are fenced.
#[test]
#[ignore = "slow"]
fn transactions_go_on_beside_a_shard_with_a_fenced_majority() {
    assert!(passes(859));
}

#[test]
#[ignore = "slow"]
fn transactions_go_on_while_a_shard_with_a_fenced_majority_waits_to_move() {
    assert!(passes(60_000_163));
}

#[test]
#[ignore = "slow"]
fn the_fenced_voter_that_reaches_the_other_hosts_leads() {
    assert!(passes(60_000_179));
}

#[test]
#[ignore = "slow"]
fn a_node_closes_for_breaks_that_only_the_fenced_host_notices() {
    assert!(passes(60_000_243));
}

/// Prints the timeline of a seed that fails: the faults, the failed requests and the logs of all nodes.
fn passes(seed: u64) -> bool {
    let log = Log::default();
    let has_passed = log.capture(|| catch_unwind(|| run(seed))).is_ok();
    if !has_passed {
        println!("the timeline of seed {seed}:\n{}", log.lines(&[]).join("\n"));
    }
    has_passed
}

/// Any 40 seeds in a row have each story with each size.
fn run(seed: u64) {
    use Story::{Addresses, AnyLinks, FullDisks, Machines, OneLink, OneNode};
    let stories = [OneLink, OneNode, Machines, AnyLinks, Addresses, Machines, FullDisks, OneNode];
    let (story, size) = (stories[seed as usize % stories.len()], 3 + seed as usize % 5);
    simulate(seed, &MACHINES, |simulation| async move {
        println!("seed {seed}: {story:?} with {size} nodes");
        let oracle = Oracle::found(simulation, size).boxed_local().await;
        match story {
            OneLink | OneNode | AnyLinks => oracle.break_links(story).boxed_local().await,
            Addresses => oracle.change_addresses().boxed_local().await,
            FullDisks => oracle.fill_disks().boxed_local().await,
            Machines => oracle.change_machines().boxed_local().await,
        }
        oracle.heals().boxed_local().await;
    });
}

impl Oracle {
    async fn found(simulation: Simulation, size: usize) -> Self {
        let fleet = Fleet::new(simulation, Layout::Uniform);
        let voters = if size >= 5 { fleet.pick([3, 3, 5]) } else { 3 };
        let founders = &MACHINES[..voters];
        fleet.repair_delay.set(fleet.pick([15, 600]) * SECOND);
        info!("{voters} voters, repair after {:?}", fleet.repair_delay.get());
        for name in &MACHINES[..size] {
            let file = if founders.contains(name) { File::founding(founders) } else { File::default() };
            fleet.files.borrow_mut().insert(name, file);
            fleet.start(name, Disk::Own, founders);
        }
        for name in fleet.names() {
            fleet.member(name).await;
        }
        let oracle = Self { fleet, voters, faults: RefCell::default() };
        sleep(5 * SECOND).await;
        oracle.heals().await;
        oracle
    }

    /// Without any help, all lights turn green, all copies are there, and all requests succeed.
    async fn heals(&self) {
        let (fleet, until) = (&self.fleet, Instant::now() + 2 * TIMEOUT);
        while let findings @ [_, ..] = &self.verdict().await.findings[..] {
            assert!(Instant::now() < until, "broken rule: a cluster heals by itself\n{findings:#?}");
            sleep(3 * SECOND).await;
        }
        assert!(self.is_redundant().await, "broken rule: a green cluster has all its copies");
        self.observe(2, 5).await.check_healthy();
        let any = fleet.pick(fleet.running().into_values());
        assert!(fleet.read(&any, Kind::Map, 0).await && fleet.read(&any, Kind::Entities, 0).await);
    }

    async fn break_links(&self, story: Story) {
        let fleet = &self.fleet;
        let names = fleet.draw(usize::MAX, fleet.names());
        // Those of the first node come first.
        let pairs = (0..names.len()).flat_map(|a| (a + 1..names.len()).map(move |b| (a, b)));
        let links = match story {
            Story::OneNode => pairs.take(fleet.pick(2..names.len())).collect(),
            Story::AnyLinks => fleet.draw(fleet.pick(2..=names.len()), pairs),
            _ => vec![(0, 1)],
        };
        for (a, b) in links {
            let paths = [(names[a], names[b]), (names[b], names[a])];
            self.faults.borrow_mut().cuts.extend(fleet.draw(fleet.pick([1, 2, 2]), paths));
        }
        self.faults.borrow_mut().flapping =
            fleet.pick([None, None, Some((fleet.pick(4..12), fleet.pick(1..8)))]);
        // Only its second break shows that a link flaps.
        let period = self.faults.borrow().flapping.map_or(0, |(cut, whole)| cut + whole);
        let operator = async {
            let seen = self.observe(period + GRACE, LASTING).await;
            seen.check_lights();
            if story != Story::AnyLinks {
                seen.check_majority_serves();
            }
            self.stop_what_may_stop(&seen).await;
        };
        tokio::select! {
            biased;
            () = self.keep_paths_cut() => {}
            () = operator => {}
        }
        fleet.simulation.weather(NetworkConfig::calm());
        info!("all paths work");
        self.faults.take();
    }

    async fn keep_paths_cut(&self) {
        let (simulation, faults) = (&self.fleet.simulation, self.faults.borrow().clone());
        loop {
            info!("{:?} are cut", faults.cuts);
            faults.cuts.iter().for_each(|(from, to)| simulation.cut_path(&named(from), &named(to)));
            let Some((cut, whole)) = faults.flapping else { return std::future::pending().await };
            sleep(Duration::from_secs(cut)).await;
            info!("all paths work for {whole} s");
            simulation.weather(NetworkConfig::calm());
            sleep(Duration::from_secs(whole)).await;
        }
    }

    /// Stops as many nodes together as one node's verdict allows, and starts them again.
    async fn stop_what_may_stop(&self, before: &Observation) {
        let (fleet, verdict, mut stopped) = (&self.fleet, self.verdict().await, Vec::new());
        for name in fleet.draw(usize::MAX, fleet.running().into_keys()) {
            stopped.push(name);
            if verdict.may_stop(&stopped, Absence::Temporary).is_err() {
                stopped.pop();
            }
        }
        if stopped.is_empty() {
            return;
        }
        info!("{stopped:?} may stop");
        for name in &stopped {
            if fleet.pick([true, false]) { fleet.stop(name).await } else { fleet.kill(&[name]) }
        }
        self.faults.borrow_mut().dead.extend(&stopped);
        self.observe(GRACE, 10).await.check_as_served_as(before);
        self.faults.borrow_mut().dead.retain(|name| !stopped.contains(name));
        info!("{stopped:?} start again");
        fleet.restart(&stopped, Disk::Own);
    }

    /// A rollout that gives nodes new addresses. Each knows that of one other node.
    async fn change_addresses(&self) {
        let fleet = &self.fleet;
        for name in fleet.draw(fleet.pick(2..=3), fleet.names()) {
            let may_stop = async || self.verdict().await.may_stop(&[name], Absence::Temporary).is_ok();
            fleet.eventually(&format!("{name} may stop"), may_stop).await;
            info!("{name} moves");
            if fleet.pick([true, false]) {
                fleet.stop(name).await;
            }
            fleet.moved.borrow_mut().push(name);
            fleet.start(name, Disk::Own, &fleet.draw(1, fleet.others(&[name])));
            fleet.member(name).await;
        }
        let seen = self.observe(GRACE, 10).await;
        seen.check_majority_serves();
        self.stop_what_may_stop(&seen).await;
    }

    async fn fill_disks(&self) {
        let full = self.fleet.draw(self.fleet.pick([1, 1, 2, usize::MAX]), self.fleet.names());
        full.iter().for_each(|name| self.fill(name));
        let seen = self.observe(GRACE, LASTING).await;
        seen.check_lights();
        if full.len() == 1 {
            seen.check_majority_serves();
        }
        self.stop_what_may_stop(&seen).await;
        self.follow_advice().await;
    }

    fn fill(&self, name: Name) {
        info!("the disk of {name} fills");
        self.fleet.volumes.borrow()[name].set_capacity(Some(0));
        self.faults.borrow_mut().full.push(name);
    }

    /// Loses, removes and adds machines in any order. The advice has to supply the steps that were left out.
    async fn change_machines(&self) {
        use MachineEvent::{Add, Lose, Remove};
        let fleet = &self.fleet;
        let mut events = fleet.draw(fleet.pick(2..=5), [Lose, Remove, Remove, Add, Add]);
        events.insert(fleet.pick(0..2), Lose);
        if fleet.names().len() == self.voters && fleet.pick([true, true, false]) {
            // Without a spare, the cluster has to remember what it lacks.
            events.splice(..0, [Lose, Remove]);
        }
        for event in events {
            let dead = self.faults.borrow().dead.first().copied();
            match (event, dead) {
                (Lose, _) => self.lose().await,
                (Remove, Some(name)) => {
                    fleet.eventually(&format!("{name} is removed"), async || self.remove(name).await).await;
                }
                (Remove, None) => continue,
                (Add, _) if fleet.pick(0..4) == 0 => {
                    self.fill(self.add().await);
                    // No node can know of it before the next probe of the disk.
                    sleep(6 * SECOND).await;
                }
                (Add, _) => _ = self.add().await,
            }
            fleet.traffic(fleet.pick([0, 3, 3, 25])).await;
        }
        self.follow_advice().await;
        let seen = self.observe(GRACE / 2, 5).await;
        seen.check_majority_serves();
        assert!(self.is_redundant().await, "broken rule: the advice restores all copies");
        self.stop_what_may_stop(&seen).await;
    }

    async fn lose(&self) {
        let (fleet, verdict) = (&self.fleet, self.verdict().await);
        let mut names = fleet.draw(usize::MAX, fleet.running().into_keys()).into_iter();
        if let Some(name) = names.find(|name| verdict.may_stop(&[name], Absence::Permanent).is_ok()) {
            self.faults.borrow_mut().full.retain(|it| *it != name);
            info!("{name} is lost");
            fleet.kill(&[name]);
            fleet.files.borrow_mut().remove(name);
            self.faults.borrow_mut().dead.push(name);
        }
    }

    async fn remove(&self, name: Name) -> bool {
        let is_removed =
            self.fleet.pick(self.fleet.running().into_values()).cluster.remove(name).await.is_ok();
        if is_removed {
            info!("{name} is removed");
            self.faults.borrow_mut().dead.retain(|it| *it != name);
        }
        is_removed
    }

    async fn add(&self) -> Name {
        let fleet = &self.fleet;
        let name = MACHINES.get(fleet.volumes.borrow().len()).expect("broken rule: new machines help");
        info!("{name} is added");
        fleet.files.borrow_mut().insert(name, File::default());
        fleet.start(name, Disk::Own, &fleet.draw(1, fleet.running().into_keys()));
        fleet.member(name).await;
        name
    }

    /// Does what the first finding with a possible advice says, until there is no finding.
    async fn follow_advice(&self) {
        let until = Instant::now() + 2 * TIMEOUT;
        while let findings @ [_, ..] = &self.verdict().await.findings[..] {
            assert!(Instant::now() < until, "broken rule: the advice mends the cluster\n{findings:?}");
            for finding in findings.iter().filter(|it| it.needs_operator) {
                if self.follow(finding).await {
                    info!("the operator has followed: {finding}");
                    sleep(7 * SECOND).await;
                    break;
                }
            }
            sleep(3 * SECOND).await;
        }
    }

    async fn follow(&self, finding: &Finding) -> bool {
        let (text, faults) = (finding.to_string().to_lowercase(), self.faults.borrow().clone());
        let advised =
            |verb| faults.dead.iter().find(|it| text.contains(&format!("`synod nodes {verb} {it}")));
        if finding.kind == ProblemKind::DiskFull {
            for name in &finding.nodes {
                self.fleet.volumes.borrow()[name.as_str()].set_capacity(None);
                self.faults.borrow_mut().full.retain(|it| it != name);
            }
        } else if let Some(name) = advised("remove").filter(|_| self.fleet.pick([true, false])) {
            self.remove(name).await;
        } else if let Some(old) = advised("replace") {
            let new = self.add().await;
            let node = self.fleet.pick(self.fleet.running().into_values()).node;
            let is_done = async || {
                sleep(SECOND).await;
                replace_member(&node, old, new).await.is_ok_and(|left| left.is_empty())
            };
            self.fleet.eventually(&format!("{new} replaces {old}"), is_done).await;
            self.faults.borrow_mut().dead.retain(|it| it != old);
        } else if text.contains("add a node") || text.contains("add a host") {
            self.add().await;
        } else {
            return false;
        }
        true
    }

    async fn verdict(&self) -> Verdict {
        self.fleet.pick(self.fleet.running().into_values()).node.verdict().await
    }
}
