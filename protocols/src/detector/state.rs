//! The detector's state for each probed node, and its transitions. `machine.rs` dispatches the inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::detector::config::Config;
use crate::detector::health::Health;
use crate::detector::message::{Event, Message};
use crate::detector::rings::subjects;
use crate::detector::round_trips::RoundTrips;
use crate::detector::suspicion::Suspicion;
use crate::prng::Prng;
use crate::protocol::Outbox;
use crate::types::{NodeId, Timestamp};

/// Requests of others that are under way at a time; further ones are not answered.
const INDIRECT_PROBES_MAX: usize = 64;

/// The detector of one node.
#[derive(Clone, Debug)]
pub struct Detector {
    config: Config,
    rng: Prng,
    health: Health,
    members: BTreeSet<NodeId>,
    subjects: BTreeMap<NodeId, ProbeTarget>,
    /// Probes for others, by number.
    indirect_probes: BTreeMap<u64, IndirectProbe>,
    last_number: u64,
}

/// A node that this one probes.
#[derive(Clone, Debug)]
struct ProbeTarget {
    probe: Option<Probe>,
    next_at: Timestamp,
    round_trips: RoundTrips,
    suspicion: Option<Suspicion>,
    is_reachable: bool,
}

/// A probe that was not answered yet.
#[derive(Clone, Debug)]
struct Probe {
    number: u64,
    sent: Timestamp,
    /// When helpers are asked; `None` once they are.
    help_at: Option<Timestamp>,
    /// The helpers that have not reported.
    asked: BTreeSet<NodeId>,
    /// The helpers that got no answer.
    in_vain: Vec<NodeId>,
}

/// A probe that another node asked for.
#[derive(Clone, Copy, Debug)]
struct IndirectProbe {
    asker: NodeId,
    number: u64,
    subject: NodeId,
    until: Timestamp,
}

impl Detector {
    pub(super) fn new(config: Config, seed: u64) -> Self {
        Self {
            config,
            rng: Prng::new(seed),
            health: Health::new(config.doubts_itself),
            members: BTreeSet::new(),
            subjects: BTreeMap::new(),
            indirect_probes: BTreeMap::new(),
            last_number: 0,
        }
    }

    /// Whether a node that this one probes can be reached; `None` for other nodes.
    #[must_use]
    pub fn is_reachable(&self, peer: NodeId) -> Option<bool> {
        self.subjects.get(&peer).map(|subject| subject.is_reachable)
    }

    /// How much this node doubts itself, from 0 to 8.
    #[must_use]
    pub fn doubt(&self) -> u32 {
        self.health.score()
    }

    /// Probes the members that are this node's to probe, and no others.
    pub(super) fn set_members(&mut self, now: Timestamp, members: BTreeSet<NodeId>) {
        let wanted = subjects(self.config.id, &members);
        self.members = members;
        self.subjects.retain(|peer, _| wanted.contains(peer));
        for peer in wanted {
            // Not all at once.
            let next_at = now.after(self.rng.duration(Duration::ZERO, self.config.interval));
            self.subjects.entry(peer).or_insert_with(|| ProbeTarget {
                probe: None,
                next_at,
                round_trips: RoundTrips::default(),
                suspicion: None,
                is_reachable: true,
            });
        }
    }

    /// When something is due next.
    pub(super) fn due(&self) -> Option<Timestamp> {
        let subjects = self.subjects.values().map(|subject| {
            let help_at = subject.probe.as_ref().and_then(|probe| probe.help_at);
            let end = subject.suspicion.as_ref().map(|suspicion| self.end_of(suspicion));
            [help_at, end].into_iter().flatten().fold(subject.next_at, Timestamp::min)
        });
        subjects.chain(self.indirect_probes.values().map(|indirect| indirect.until)).min()
    }

    /// Does what is due.
    pub(super) fn act(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        self.forgive_delay(now, out);
        for peer in self.subjects.keys().copied().collect::<Vec<_>>() {
            self.ask_helpers(now, peer, out);
            self.begin_round(now, peer, out);
            self.end_suspicion(now, peer, out);
        }
        let ended: Vec<_> =
            self.indirect_probes.extract_if(.., |_, indirect| indirect.until <= now).collect();
        for (_, IndirectProbe { asker, number, .. }) in ended {
            out.send_datagram(asker, Message::Report { number, answered: false });
        }
    }

    /// Another node probes this one.
    pub(super) fn answer(&mut self, from: NodeId, number: u64, suspected: bool, out: &mut Outbox<Self>) {
        if suspected && self.members.contains(&from) {
            out.reached("told of a suspicion against this node");
            self.health.worsen(1);
        }
        out.send_datagram(from, Message::Answer { number });
    }

    /// Another node wants to know whether this one reaches a third.
    pub(super) fn help(
        &mut self,
        now: Timestamp,
        asker: NodeId,
        number: u64,
        subject: NodeId,
        out: &mut Outbox<Self>,
    ) {
        let is_ours = self.members.contains(&asker) && self.members.contains(&subject);
        if !is_ours || subject == self.config.id || self.indirect_probes.len() >= INDIRECT_PROBES_MAX {
            return;
        }
        self.last_number += 1;
        // The report has to arrive before the asker's round ends.
        let until = now.after(self.config.timeout * 4 / 5);
        self.indirect_probes.insert(self.last_number, IndirectProbe { asker, number, subject, until });
        out.send_datagram(subject, Message::Probe { number: self.last_number, suspected: false });
    }

    /// A probe was answered.
    pub(super) fn hear_answer(&mut self, now: Timestamp, from: NodeId, number: u64, out: &mut Outbox<Self>) {
        if let Some(indirect) =
            self.indirect_probes.get(&number).copied().filter(|indirect| indirect.subject == from)
        {
            self.indirect_probes.remove(&number);
            out.send_datagram(indirect.asker, Message::Report { number: indirect.number, answered: true });
        }
        let Some(subject) = self.subjects.get_mut(&from) else { return };
        if let Some(probe) = subject.probe.take_if(|probe| probe.number == number) {
            subject.round_trips.add(now.since(probe.sent));
            if probe.help_at.is_some() {
                self.health.improve();
            }
        }
        self.find_alive(from, out);
    }

    /// A helper says whether it reached a subject.
    pub(super) fn hear_report(&mut self, from: NodeId, number: u64, answered: bool, out: &mut Outbox<Self>) {
        let is_meant =
            |subject: &ProbeTarget| subject.probe.as_ref().is_some_and(|probe| probe.number == number);
        let Some((&peer, subject)) = self.subjects.iter_mut().find(|(_, subject)| is_meant(subject)) else {
            return;
        };
        let Some(probe) = subject.probe.as_mut().filter(|probe| probe.asked.contains(&from)) else { return };
        probe.asked.remove(&from);
        if answered {
            out.reached("reached through a helper");
            subject.probe = None;
            return self.find_alive(peer, out);
        }
        probe.in_vain.push(from);
        if let Some(suspicion) = &mut subject.suspicion {
            suspicion.confirm(from);
        }
    }

    fn find_alive(&mut self, peer: NodeId, out: &mut Outbox<Self>) {
        let Some(subject) = self.subjects.get_mut(&peer) else { return };
        if subject.suspicion.take().is_some() {
            out.reached("a suspicion was refuted");
        }
        if !std::mem::replace(&mut subject.is_reachable, true) {
            out.emit(Event::Reachable { peer });
        }
    }

    /// A node that was held up itself must not take its own silence for that of the others.
    fn forgive_delay(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if !self.config.doubts_itself {
            return;
        }
        let late = self.due().map_or(Duration::ZERO, |due| now.since(due));
        if late < self.config.timeout {
            return;
        }
        out.reached("held up, so that others are given the time");
        self.health.worsen(1);
        for subject in self.subjects.values_mut() {
            // Answers may be waiting behind this input.
            subject.next_at = subject.next_at.after(late);
            if let Some(probe) = &mut subject.probe {
                probe.sent = probe.sent.after(late);
                probe.help_at = probe.help_at.map(|at| at.after(late));
            }
            if let Some(suspicion) = &mut subject.suspicion {
                suspicion.prolong(late);
            }
        }
    }

    fn ask_helpers(&mut self, now: Timestamp, peer: NodeId, out: &mut Outbox<Self>) {
        let Some(probe) = self.subjects.get_mut(&peer).and_then(|subject| subject.probe.as_mut()) else {
            return;
        };
        if probe.help_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let number = probe.number;
        let is_well = |other: &NodeId| {
            let subject = self.subjects.get(other);
            subject.is_none_or(|subject| subject.is_reachable && subject.suspicion.is_none())
        };
        let others = self.members.iter().copied().filter(|&other| other != peer && other != self.config.id);
        let mut candidates: Vec<_> = others.filter(is_well).collect();
        let mut asked = BTreeSet::new();
        while asked.len() < self.config.helpers && !candidates.is_empty() {
            let place = self.rng.below(candidates.len() as u64) as usize;
            asked.insert(candidates.swap_remove(place));
        }
        for &helper in &asked {
            out.send_datagram(helper, Message::Request { number, subject: peer });
        }
        if let Some(probe) = self.subjects.get_mut(&peer).and_then(|subject| subject.probe.as_mut()) {
            probe.asked = asked;
        }
    }

    /// Ends a round that brought no answer, and begins the next one.
    fn begin_round(&mut self, now: Timestamp, peer: NodeId, out: &mut Outbox<Self>) {
        let Some(subject) = self.subjects.get_mut(&peer).filter(|subject| subject.next_at <= now) else {
            return;
        };
        if let Some(probe) = subject.probe.take() {
            out.reached("a round without an answer");
            // Helpers that say nothing at all speak against this node rather than against the subject.
            let silent = probe.asked.len();
            self.health.worsen(u32::try_from(silent).unwrap_or(u32::MAX));
            if subject.is_reachable {
                let suspicion = subject.suspicion.get_or_insert_with(|| Suspicion::new(now));
                probe.in_vain.into_iter().for_each(|helper| suspicion.confirm(helper));
            }
        }
        out.reached("a round began");
        self.last_number += 1;
        let number = self.last_number;
        let wait_time = self.health.stretch(subject.round_trips.wait_time(self.config.timeout));
        subject.next_at = now.after(self.health.stretch(self.config.interval));
        subject.probe = Some(Probe {
            number,
            sent: now,
            help_at: Some(now.after(wait_time)),
            asked: BTreeSet::new(),
            in_vain: Vec::new(),
        });
        out.send_datagram(peer, Message::Probe { number, suspected: subject.suspicion.is_some() });
    }

    fn end_suspicion(&mut self, now: Timestamp, peer: NodeId, out: &mut Outbox<Self>) {
        let suspicion = self.subjects.get(&peer).and_then(|subject| subject.suspicion.as_ref());
        if suspicion.is_none_or(|suspicion| self.end_of(suspicion) > now) {
            return;
        }
        if let Some(subject) = self.subjects.get_mut(&peer) {
            (subject.suspicion, subject.is_reachable) = (None, false);
            out.emit(Event::Unreachable { peer });
        }
    }

    fn end_of(&self, suspicion: &Suspicion) -> Timestamp {
        let Config { helpers, suspicion_min, suspicion_max, .. } = self.config;
        let helpers = helpers.min(self.members.len().saturating_sub(2));
        suspicion.end(helpers, suspicion_min, suspicion_max)
    }
}
