//! The operator's actions. It breaks whatever the verdict allows, and repairs only what a finding names.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join_all};
use synod::internal::cluster::members::SlowCause;
use synod::internal::replace_member;
use synod::internal::storage::SimDisk;
use synod::internal::wire::address::node_id;
use synod::node::ProblemKind;
use synod::protocols::raft::{Duty, Role};
use synod::services::replicated::Change;
use synod::services::verdict::{Absence, Finding};
use synod::sim::simulate;
use synod_store::{Level, Stores};
use tokio::time::sleep;

use crate::operator::clients::{Clients, Kind};
use crate::operator::fleet::{Fleet, GROUP, Layout, Name, TIMEOUT, within};
use crate::operator::services::roster;
use crate::world::{peer, seconds};

/// The time within which a lasting fault has to be reported.
const REPORT_TIMEOUT: Duration = seconds(30);
/// How long the operator waits for leave to stop a node.
const LEAVE_TIMEOUT: Duration = seconds(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Stop,
    /// The node stays down until self-repair has done what it can. It may lose its disk too.
    Abandon,
    HangDisk,
    FillDisk,
    WrongClock,
    Wipe,
    /// The node starts without its volume, and gets it back later.
    Unmount,
    /// The node starts with an older copy of its stores.
    OlderCopy,
    RollRestarts,
    RollDisks,
    SlowDown(SlowCause),
}

impl Action {
    /// All but `SlowDown`, which the sweep adds once to each seed.
    pub(super) const ALL: [Self; 10] = [
        Self::Stop,
        Self::Abandon,
        Self::HangDisk,
        Self::FillDisk,
        Self::WrongClock,
        Self::Wipe,
        Self::Unmount,
        Self::OlderCopy,
        Self::RollRestarts,
        Self::RollDisks,
    ];
}

pub(super) struct Operator {
    pub(super) fleet: Fleet,
    clients: Clients,
    /// The faults that last until the operator repairs them.
    faults: RefCell<BTreeMap<Name, ProblemKind>>,
}

/// Runs `script` on a healthy cluster under load. The advice then has to make it healthy again, with all its data.
pub(super) fn operate(seed: u64, layout: Layout, script: fn(&Operator) -> LocalBoxFuture<'_, ()>) {
    simulate(seed, layout.nodes, |simulation| async move {
        let fleet = Fleet::found(simulation, layout).boxed_local().await;
        let operator = Operator { fleet, clients: Clients::default(), faults: RefCell::default() };
        let Operator { fleet, clients, .. } = &operator;
        let work = async {
            clients.assert_served(fleet).await;
            operator.repair().await;
            script(&operator).await;
            operator.repair().await;
            for _ in 0..3 {
                clients.assert_served(fleet).await;
                let verdict = fleet.verdict().await;
                assert!(!verdict.needs_operator(), "a healthy cluster reports {:?}", verdict.findings);
                sleep(seconds(1)).await;
            }
        };
        tokio::select! {
            biased;
            () = work.boxed_local() => {}
            () = clients.load(fleet).boxed_local() => {}
        }
    });
}

impl Operator {
    /// Does nothing if the verdict objects, or if the node has a fault already. Returns whether it acted.
    pub(super) async fn act(&self, action: Action, name: Name) -> bool {
        let is_intact = !self.faults.borrow().contains_key(name) && self.fleet.running().contains_key(name);
        let has_acted = is_intact && self.attempt(action, name).boxed_local().await.is_some();
        println!("  {action:?} {name}: {}", if has_acted { "done" } else { "refused" });
        has_acted
    }

    /// Each fault is reported in time, and the cluster serves as the verdict has promised.
    pub(super) async fn check(&self) {
        let faults = self.faults.borrow().clone();
        let are_reported = async || {
            let findings = self.fleet.verdict().await.findings;
            faults.iter().all(|(name, kind)| findings.iter().any(|it| reports(it, name, *kind)))
        };
        self.fleet.until(&format!("{faults:?} are reported"), REPORT_TIMEOUT, are_reported).await;
        self.clients.assert_served(&self.fleet).await;
    }

    /// Follows all advice and mounts all volumes, until nothing is reported and all nodes are ready.
    pub(super) async fn repair(&self) {
        let fleet = &self.fleet;
        let is_well = async || {
            let mut is_well = self.follow_advice().await && self.faults.borrow().is_empty();
            for name in fleet.layout.nodes {
                is_well = is_well && fleet.is_ready(name).await;
            }
            is_well
        };
        fleet.until("the advice repairs the cluster", TIMEOUT, &is_well).await;
        for (name, machine) in &fleet.machines {
            let Some(volume) = machine.unmounted.lock().take() else { continue };
            {
                let _held = self.clients.weak_writes.write().await;
                // The cluster has come to rely on the stand-in directory.
                let is_spare = async || self.may_stop(name, Absence::Permanent).await.is_some();
                fleet.until(&format!("{name} may get its volume back"), TIMEOUT, is_spare).await;
                println!("  {name} gets its volume back");
                fleet.restart_on(name, volume);
            }
            fleet.until("the advice repairs the cluster after a mount", TIMEOUT, &is_well).await;
        }
        self.clients.assert_nothing_lost(fleet).boxed_local().await;
    }

    async fn attempt(&self, action: Action, name: Name) -> Option<()> {
        let (fleet, machine) = (&self.fleet, &self.fleet.machines[name]);
        let lasts = |kind| _ = self.faults.borrow_mut().insert(name, kind);
        self.may_stop(name, Absence::Temporary).await?;
        match action {
            Action::Stop => {
                self.stop(name).await;
                lasts(ProblemKind::NodeDown);
            }
            Action::Abandon => {
                self.abandon(name).await;
                lasts(ProblemKind::NodeDown);
            }
            Action::HangDisk => {
                machine.hang();
                lasts(ProblemKind::DiskHung);
                // No verdict can know of it before the next probe.
                self.check().await;
            }
            Action::FillDisk => {
                machine.disk.lock().set_capacity(Some(0));
                lasts(ProblemKind::DiskFull);
                self.check().await;
            }
            Action::WrongClock => {
                *machine.clock_offset_seconds.lock() = fleet.pick([-86_400, -60, 60, 86_400]);
                self.stop(name).await;
                fleet.start(name);
                lasts(ProblemKind::ClockOffset);
            }
            Action::SlowDown(cause) => {
                fleet.slow_down(name, cause, cause.floor() * fleet.pick([2, 5]));
                lasts(ProblemKind::SlowNode);
            }
            Action::Wipe => self.wipe(name).await?,
            Action::Unmount => {
                machine.unmounted.lock().is_none().then_some(())?;
                *machine.unmounted.lock() = Some(fleet.restart_on(name, SimDisk::default()));
            }
            Action::OlderCopy => self.set_back(name).await?,
            Action::RollRestarts => self.roll(Absence::Temporary).await,
            Action::RollDisks => self.roll(Absence::Permanent).await,
        }
        Some(())
    }

    async fn may_stop(&self, name: Name, absence: Absence) -> Option<()> {
        within(LEAVE_TIMEOUT, async || self.fleet.verdict().await.may_stop(&[name], absence).is_ok())
            .await
            .then_some(())
    }

    /// By SIGTERM or SIGKILL.
    async fn stop(&self, name: Name) {
        if self.fleet.pick([true, false]) {
            self.fleet.running()[name].node.shutdown(seconds(5)).await;
        }
        self.fleet.kill(name);
    }

    async fn abandon(&self, name: Name) {
        let (fleet, held) = (&self.fleet, self.clients.weak_writes.write().await);
        let loses_disk = fleet.pick([true, false]) && self.may_stop(name, Absence::Permanent).await.is_some();
        fleet.kill(name);
        if loses_disk {
            *fleet.machines[name].disk.lock() = SimDisk::default();
        }
        drop(held);
        let has_to_move = |it: &Finding| {
            let moves = it.pool.is_some() || ["first map", GROUP].iter().any(|word| it.what.contains(word));
            moves && it.kind == ProblemKind::CopyMissing && it.nodes.iter().any(|it| it == name)
        };
        let has_ended = async || {
            let findings = fleet.verdict().await.findings;
            findings.iter().any(|it| it.kind == ProblemKind::NoSpareHost) || !findings.iter().any(has_to_move)
        };
        fleet.until(&format!("self-repair replaces {name}, or lacks a spare"), TIMEOUT, has_ended).await;
    }

    async fn wipe(&self, name: Name) -> Option<()> {
        let _held = self.clients.weak_writes.write().await;
        self.may_stop(name, Absence::Permanent).await?;
        self.fleet.restart_on(name, SimDisk::default());
        Some(())
    }

    async fn set_back(&self, name: Name) -> Option<()> {
        let (fleet, machine) = (&self.fleet, &self.fleet.machines[name]);
        // The folder also has the registers, whose members must never be set back.
        fleet.running()[name]
            .node
            .default_registers()
            .status()
            .await
            .ok()?
            .standing
            .is_none()
            .then_some(())?;
        let copy = machine.copy_keys();
        self.clients.assert_served(fleet).await;
        let _held = self.clients.weak_writes.write().await;
        self.may_stop(name, Absence::Permanent).await?;
        fleet.kill(name);
        machine.put_keys_back(&copy);
        fleet.start(name);
        Some(())
    }

    /// Goes through the nodes that a healthy cluster can spare, and waits only for readiness in between.
    async fn roll(&self, absence: Absence) {
        self.repair().await;
        let (fleet, _held) = (&self.fleet, self.clients.weak_writes.write().await);
        let mut spare = Vec::new();
        for &name in fleet.layout.nodes {
            spare.extend(self.may_stop(name, absence).await.map(|()| name));
        }
        println!("  rolls through {spare:?}");
        for name in spare {
            if absence == Absence::Permanent {
                fleet.restart_on(name, SimDisk::default());
            } else {
                self.stop(name).await;
                fleet.start(name);
            }
            let is_ready = async || {
                let is_ready = fleet.is_ready(name).await;
                if !is_ready && absence == Absence::Permanent {
                    self.follow_advice().await;
                }
                is_ready
            };
            fleet.until(&format!("{name} is ready"), TIMEOUT, is_ready).await;
        }
    }

    /// Returns whether the verdict had no finding, except for a mark that ends by itself.
    async fn follow_advice(&self) -> bool {
        let findings = self.fleet.verdict().await.findings;
        for finding in &findings {
            for name in self.fleet.layout.nodes {
                self.follow(finding, name).boxed_local().await;
            }
        }
        findings.iter().all(|it| it.kind == ProblemKind::SlowNode && it.what.ends_with("recently"))
    }

    async fn follow(&self, finding: &Finding, name: Name) {
        let (machine, text) = (&self.fleet.machines[name], finding.to_string());
        if self.faults.borrow().get(name).is_some_and(|kind| reports(finding, name, *kind)) {
            self.faults.borrow_mut().remove(name);
            match finding.kind {
                ProblemKind::NodeDown => self.fleet.start(name),
                ProblemKind::ClockOffset => *machine.clock_offset_seconds.lock() = 0,
                ProblemKind::SlowNode => {
                    let named = SlowCause::ALL.iter().find(|it| finding.what.contains(it.name()));
                    self.fleet.slow_down(name, *named.expect("it names the cause"), Duration::ZERO);
                }
                _ => machine.repair_disk(),
            }
        } else if text.contains(&format!("`synod nodes replace {name} {name}`")) {
            let asked = self.fleet.pick(self.fleet.running().into_values());
            // The advice returns until it has worked.
            let _left = replace_member(&asked.node, name, name).await;
        } else if text.contains(&format!("`synod member replace {name}`")) {
            self.replace(Kind::Map, name).await;
        } else if text.contains(&format!("`synod member --group {GROUP} replace {name}`")) {
            self.replace(Kind::Group, name).await;
        } else if text.contains(&format!("{name} lost its disk and has no vote in the service")) {
            self.replace(Kind::Service, name).await;
        } else if text.contains("its disk failed twice") && finding.nodes.iter().any(|it| it == name) {
            if self.may_stop(name, Absence::Temporary).await.is_some() {
                self.fleet.kill(name);
                self.fleet.start(name);
            }
        } else if text.contains("Make a new key") && finding.nodes.iter().any(|it| it == name) {
            println!("  {name} gets a new key");
            *machine.key_number.lock() += 1;
            self.fleet.kill(name);
            self.fleet.start(name);
        } else if text.contains("add it with `synod bft approve`") && finding.nodes[0] == name {
            self.approve_keys().await;
        } else if text.contains(&format!("{name} has keys of the store")) {
            println!("  keeps the keys, because: {text}");
            self.keep_keys(&text).await;
        } else if text.contains(&format!("{name} runs on an older copy"))
            || text.contains("start it empty") && finding.nodes == [name]
        {
            println!("  empties {name}, because: {text}");
            self.empty(name, &text).await;
        }
    }

    async fn empty(&self, name: Name, advice: &str) {
        let _held = self.clients.weak_writes.write().await;
        let names_no_queue = async || {
            let answer = self.fleet.verdict().await.may_stop(&[name], Absence::Permanent);
            !answer.is_err_and(|reasons| reasons.concat().contains("queue"))
        };
        if !advice.contains("names no queue") || within(LEAVE_TIMEOUT, names_no_queue).await {
            self.fleet.restart_on(name, SimDisk::default());
        }
    }

    /// Runs `synod bft approve` at all members.
    async fn approve_keys(&self) {
        let next = roster(self.fleet.layout.auditors, |name| *self.fleet.machines[name].key_number.lock());
        let auditors = self.fleet.running().into_values().filter_map(|it| it.auditor);
        join_all(auditors.map(async |it| it.approve(&next, seconds(3)).await)).await;
    }

    /// Of the two choices in the advice, takes the one that loses no write.
    async fn keep_keys(&self, advice: &str) -> Option<()> {
        let level = Level::ALL.into_iter().find(|it| advice.contains(&format!("accept-loss {it}`")))?;
        let stores = Stores::of(&self.fleet.pick(self.fleet.running().into_values()).node)?;
        let accepted = stores.accept_loss(level.as_str()).await;
        self.clients.forget_deletes(level);
        accepted.ok().map(drop)
    }

    /// Does what `synod member replace` does.
    pub(super) async fn replace(&self, kind: Kind, name: Name) -> Option<()> {
        for member in self.fleet.running().into_values() {
            let Some(map) = member.map(kind).await else { continue };
            let Some(status) = map.status().await.ok().filter(|it| it.role == Role::Leader) else { continue };
            let members = status.membership.goal().unwrap_or(status.membership.members());
            let with = |duty| members.iter().filter(|(_, it)| it.duty == duty).map(|(id, _)| *id).collect();
            let change = Change {
                voters: with(Duty::Voter),
                witnesses: with(Duty::Witness),
                learners: with(Duty::Learner),
                replace: [node_id(&peer(name))].into(),
                since: Some(status.membership_index),
            };
            // The change goes on, and only readiness tells the operator of its end.
            return map.replicated()?.change_members(&change, Duration::from_millis(50)).await.ok().map(drop);
        }
        None
    }
}

/// With few right clocks, the verdict cannot know which one is wrong.
fn reports(finding: &Finding, name: Name, kind: ProblemKind) -> bool {
    let is_named = kind == ProblemKind::ClockOffset || finding.nodes.iter().any(|it| it == name);
    (finding.needs_operator || kind == ProblemKind::SlowNode) && finding.kind == kind && is_named
}
