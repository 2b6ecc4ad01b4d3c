//! The cluster of a script: nodes, disks and the wire. Nothing in it moves until the script moves it.
//!
//! Takes inputs to machines, carries their effects out by the rules of [`crate::protocol`], and checks the law after each. What
//! then follows by itself stands in `background_work.rs`.

use std::collections::{BTreeSet, VecDeque};

use crate::protocol::{Effect, Input, LogWork};
use crate::sim::application::Application;
use crate::sim::clock::Clock;
use crate::sim::disk::{Disk, DiskConfig};
use crate::sim::disk_image::{Snapshot, Write};
use crate::sim::event::Job;
use crate::sim::invariant::{Answer, Happening, Invariant, StepView};
use crate::sim::node::{Node, Process};
use crate::sim::scenario::dialect::Dialect;
use crate::sim::scenario::error::CommandError;
use crate::sim::scenario::page::Page;
use crate::sim::scenario::script_command::{Loss, Stores};
use crate::sim::scenario::transcript::{Transcript, Verbosity};
use crate::sim::scenario::wire::{Packet, Wire};
use crate::sim::violation::Violation;
use crate::types::{LogIndex, NodeId, SessionId, StoreId, Timestamp, Token};

/// Local clocks do not begin at zero.
const ORIGIN: u64 = 1_000_000_000;

/// The first disk of node 1 has the identity after this, its second one the identity this much further on.
const STORES: u64 = 100;

/// The seed of every machine; scripts that depend on what it draws say so by their timeouts.
const SEED: u64 = 1;

/// What a script has done to one node, and what comes to its machine by itself.
#[derive(Debug)]
pub(super) struct NodeControls<P: Dialect> {
    pub(super) disk_is_held: bool,
    pub(super) application_is_held: bool,
    pub(super) snapshots_are_held: bool,
    pub(super) snapshots_fail: bool,
    pub(super) is_paused: bool,
    /// What the driver has for the machine, in order.
    pub(super) reports: VecDeque<Input<P>>,
    /// Snapshots that are being written.
    pub(super) snapshots: VecDeque<Snapshot>,
    glance: Option<P::Glance>,
}

/// Everything there is.
#[derive(Debug)]
pub(super) struct ScriptedCluster<P: Dialect> {
    pub(super) now: Timestamp,
    pub(super) nodes: Vec<Node<P, Page>>,
    pub(super) controls: Vec<NodeControls<P>>,
    pub(super) wire: Wire<P>,
    pub(super) transcript: Transcript,
    /// Rare paths that machines said they took.
    pub(super) paths: BTreeSet<&'static str>,
    pub(super) happenings: Vec<Happening>,
    pub(super) broken: Option<Violation>,
    pub(super) session: SessionId,
    law: P::Law,
    answers: Vec<Answer<P>>,
    last_token: Token,
}

impl<P: Dialect> NodeControls<P> {
    fn new() -> Self {
        Self {
            disk_is_held: false,
            application_is_held: false,
            snapshots_are_held: false,
            snapshots_fail: false,
            is_paused: false,
            reports: VecDeque::new(),
            snapshots: VecDeque::new(),
            glance: None,
        }
    }
}

impl<P: Dialect> Default for ScriptedCluster<P> {
    fn default() -> Self {
        Self {
            now: Timestamp(ORIGIN),
            nodes: Vec::new(),
            controls: Vec::new(),
            wire: Wire::default(),
            transcript: Transcript::default(),
            paths: BTreeSet::new(),
            happenings: Vec::new(),
            broken: None,
            session: SessionId(1),
            law: P::Law::default(),
            answers: Vec::new(),
            last_token: Token::ZERO,
        }
    }
}

impl<P: Dialect> ScriptedCluster<P> {
    /// Adds nodes, without processes. Number i has the id i + 1.
    pub(super) fn populate(&mut self, configs: Vec<P::Config>, stores: Stores) {
        for (id, config) in (1..).map(NodeId).zip(configs) {
            let store = match stores {
                Stores::Nameless => StoreId::ZERO,
                Stores::Named => StoreId(STORES + id.0),
            };
            self.nodes.push(Node::new(id, config, Disk::new(id.0, DiskConfig::calm()), store));
            self.controls.push(NodeControls::new());
        }
    }

    /// Puts an empty disk in the place of a node's, with an identity of its own if the one before had one.
    pub(super) fn replace_disk(&mut self, at: usize, loss: Loss) {
        let node = &mut self.nodes[at];
        node.disk = Disk::new(node.id.0, DiskConfig::calm());
        node.rejoin = loss == Loss::Noticed;
        if node.store != StoreId::ZERO {
            node.store = StoreId(node.store.0 + STORES);
        }
    }

    /// Starts a process on what the disk holds.
    pub(super) fn boot(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.life += 1;
        let seed = SEED << 48 | node.id.0 << 32 | node.life;
        let mut config = node.config.clone();
        P::situate(&mut config, node.store, node.rejoin);
        let machine = P::restore(config, seed, node.disk.recover());
        let mut application = Page::default();
        let mut applied = LogIndex::ZERO;
        self.happenings.push(Happening::Started);
        if let Some(snapshot) = node.disk.durable().snapshot() {
            application.restore(&snapshot.meta, &snapshot.state);
            applied = snapshot.meta.index;
            self.happenings.push(Happening::Restored { index: applied, state: application.digest() });
        }
        let clock = Clock::new(Timestamp::ZERO, 0, 0);
        node.process = Some(Process::new(machine, clock, application, applied));
        self.controls[at] =
            NodeControls { disk_is_held: self.controls[at].disk_is_held, ..NodeControls::new() };
        if self.nodes[at].life > 1 {
            self.tell_changes(at);
        }
        self.controls[at].glance = self.nodes[at].machine().map(P::glance);
        self.check(at);
    }

    /// Ends a process; of the writes that its disk has not synced the first `writes` survive, and `records` of the next.
    pub(super) fn kill(&mut self, at: usize, writes: usize, records: usize) {
        self.nodes[at].disk.crash_keeping(writes, records);
        self.nodes[at].process = None;
        self.happenings.push(Happening::Crashed);
        self.check(at);
    }

    /// Takes a question to a machine.
    pub(super) fn ask(&mut self, at: usize, label: String, command: P::Command) {
        self.last_token = self.last_token.next();
        let token = self.last_token;
        self.happenings.push(Happening::Asked(token));
        if let Some(process) = &mut self.nodes[at].process {
            process.interpreter.questions.open(token, label);
        }
        self.input(at, Input::Command { token, command });
    }

    /// Takes one input to a machine and carries out what it answers.
    pub(super) fn input(&mut self, at: usize, input: Input<P>) {
        let now = self.now;
        let Some(process) = self.nodes[at].process.as_mut() else { return };
        let local = process.clock.local(now);
        process.interpreter.handle(local, input, &mut process.outbox);
        let effects = process.outbox.take();
        self.paths.extend(process.outbox.take_reached());
        self.tell_changes(at);
        for effect in effects {
            let process = self.nodes[at].process.as_mut();
            if let Some(effect) = process.and_then(|process| process.interpreter.admit(effect)) {
                self.carry_out(at, effect);
            }
        }
        self.check(at);
    }

    /// Where a node stands among the nodes.
    pub(super) fn position(&self, node: NodeId) -> Result<usize, CommandError> {
        if self.nodes.is_empty() {
            return Err(CommandError::NotStarted);
        }
        let known = self.nodes.iter().position(|it| it.id == node);
        known.ok_or(CommandError::NoNode(node))
    }

    /// Whether what arrives at a node has to wait.
    pub(super) fn is_paused(&self, node: NodeId) -> bool {
        self.position(node).is_ok_and(|at| self.controls[at].is_paused)
    }

    /// Judges the end, when everything that is owed has to have come.
    pub(super) fn finish(&mut self) {
        let answers = std::mem::take(&mut self.answers);
        let view =
            StepView { now: self.now, actor: 0, happenings: &[], answers: &answers, nodes: &self.nodes };
        let judged = self.law.finish(&view);
        self.judge(judged);
    }

    /// Carries out what no longer has to wait.
    pub(super) fn release(&mut self, at: usize) {
        while let Some(effect) =
            self.nodes[at].process.as_mut().and_then(|process| process.interpreter.release())
        {
            self.carry_out(at, effect);
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect<P>) {
        let Some(process) = self.nodes[at].process.as_mut() else { return };
        match effect {
            Effect::Send { to, message, .. } | Effect::SendDatagram { to, message, .. } => {
                self.send(at, to, message, None);
            }
            Effect::Reply { token, reply, .. } => self.answer(at, token, reply),
            Effect::Emit { event, .. } => {
                if let Some(words) = P::event(&event) {
                    let id = self.nodes[at].id;
                    self.transcript.tell(Verbosity::Quiet, || format!("{id:?} reports {words}"));
                }
            }
            Effect::Persist { id, records } => {
                self.write(at, Write::Persist { id, records: records.into_vec() });
            }
            Effect::Truncate { id, from } => self.write(at, Write::Truncate { id, from }),
            Effect::Compact { id, upto } => self.write(at, Write::Compact { id, upto }),
            Effect::Log(LogWork::Load { request, from, to, max_bytes }) => {
                let records = self.nodes[at].disk.load(self.now, from, to, max_bytes);
                self.controls[at].reports.push_back(Input::Loaded { request, records });
            }
            Effect::Log(LogWork::Apply { entries }) => process.jobs.push_back(Job::Apply(entries)),
            Effect::Log(LogWork::TakeSnapshot { meta }) => process.jobs.push_back(Job::Snapshot(meta)),
            Effect::Log(LogWork::SendSnapshot { to, message }) => {
                let snapshot = self.nodes[at].disk.durable().snapshot().cloned();
                self.send(at, to, message, snapshot);
            }
            Effect::Log(LogWork::InstallSnapshot { id, from, meta }) => {
                match process.received.remove(&from) {
                    Some(snapshot) if snapshot.meta == meta => {
                        self.happenings.push(Happening::LogReplaced(meta.index));
                        self.write(at, Write::Install { id, snapshot });
                    }
                    _ => self.break_contract(
                        at,
                        format!("installs snapshot {} that {from} did not send", meta.index),
                    ),
                }
            }
            Effect::Log(LogWork::DropSnapshot { from }) => {
                process.received.remove(&from);
            }
            Effect::Keys(work) => match Write::keyed(work) {
                Ok(write) => self.write(at, write),
                Err(reading) => self.controls[at].reports.extend(self.nodes[at].disk.read_keys(reading)),
            },
            Effect::Watch { peers } => process.watched = peers,
        }
    }

    fn answer(&mut self, at: usize, token: Token, reply: P::Reply) {
        let id = self.nodes[at].id;
        let process = self.nodes[at].process.as_mut();
        let Some(label) = process.and_then(|process| process.interpreter.questions.answer(token)) else {
            return self.break_contract(at, format!("answers {token:?}, which is not open"));
        };
        if let Some(words) = P::answer(&reply) {
            self.transcript.tell(Verbosity::Quiet, || format!("{id:?} answers {label}: {words}"));
        }
        self.answers.push(Answer { node: id, token, reply });
    }

    fn send(&mut self, at: usize, to: NodeId, message: P::Message, snapshot: Option<Snapshot>) {
        let from = self.nodes[at].id;
        if self.position(to).is_err() || to == from {
            return;
        }
        let packet = Packet { from, to, message, snapshot, due: self.now.after(self.wire.delay) };
        if self.wire.is_cut(from, to) {
            return self.lose(packet, "cut");
        }
        let (is_held, is_paused) = (self.wire.is_held(&packet), self.is_paused(to));
        let verbosity = if is_held || is_paused { Verbosity::Arrivals } else { Verbosity::All };
        self.transcript.tell(verbosity, || {
            let remark = if is_held {
                " (held)"
            } else if is_paused {
                " (paused)"
            } else {
                ""
            };
            format!("{from:?} -> {to:?} {}{remark}", packet.words())
        });
        self.wire.send(packet);
    }

    fn write(&mut self, at: usize, write: Write<P>) {
        match &write {
            Write::Persist { records, .. } => {
                let first = records.iter().find_map(crate::sim::world::effects::entry_index);
                self.happenings.extend(first.map(Happening::LogWritten));
            }
            Write::Truncate { from, .. } => self.happenings.push(Happening::LogWritten(*from)),
            Write::Compact { .. } | Write::Keyed { .. } | Write::Install { .. } => {}
        }
        if self.controls[at].disk_is_held {
            let id = self.nodes[at].id;
            self.transcript.tell(Verbosity::All, || format!("{id:?} writes {}", write_in_words(&write)));
        }
        if let Err(misuse) = self.nodes[at].disk.write(self.now, write) {
            self.break_contract(at, format!("asks for a write that makes no sense: {misuse:?}"));
        }
    }

    /// Says what is different about a machine.
    fn tell_changes(&mut self, at: usize) {
        let Some(machine) = self.nodes[at].machine() else { return };
        let after = machine.glance();
        let before = self.controls[at].glance.as_ref();
        if before != Some(&after) {
            let id = self.nodes[at].id;
            for change in P::changes(before, &after) {
                self.transcript.tell(Verbosity::Quiet, || format!("{id:?} {change}"));
            }
            self.controls[at].glance = Some(after);
        }
    }

    fn check(&mut self, at: usize) {
        let (happenings, answers) = (std::mem::take(&mut self.happenings), std::mem::take(&mut self.answers));
        if self.broken.is_some() {
            return;
        }
        let view = StepView {
            now: self.now,
            actor: at,
            happenings: &happenings,
            answers: &answers,
            nodes: &self.nodes,
        };
        let judged = self.law.check(&view);
        self.judge(judged);
    }

    fn break_contract(&mut self, at: usize, details: String) {
        let node = Some(self.nodes[at].id);
        self.judge(Err(Violation { invariant: "driver contract", at: self.now, node, details }));
    }

    fn judge(&mut self, judged: Result<(), Violation>) {
        let Err(violation) = judged else { return };
        let by = violation.node.map_or(String::new(), |node| format!(" by {node:?}"));
        self.transcript.say(format!("BROKEN {}{by}: {}", violation.invariant, violation.details));
        self.broken.get_or_insert(violation);
    }
}

/// A write in words.
pub(super) fn write_in_words<P: Dialect>(write: &Write<P>) -> String {
    match write {
        Write::Persist { records, .. } => {
            let records: Vec<String> = records.iter().map(P::record).collect();
            records.join(", ")
        }
        Write::Truncate { from, .. } => format!("that entries from {from} on are void"),
        Write::Compact { upto, .. } => format!("that entries up to {upto} are void"),
        Write::Keyed { key, record: Some(record), .. } => {
            format!("{} under {}", P::record(record), String::from_utf8_lossy(key))
        }
        Write::Keyed { key, record: None, .. } => format!("nothing under {}", String::from_utf8_lossy(key)),
        Write::Install { snapshot, .. } => format!("snapshot {}@{}", snapshot.meta.index, snapshot.meta.term),
    }
}
