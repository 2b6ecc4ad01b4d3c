//! The messages in flight between nodes, in the order of sending, and the cuts and holds that stop them.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::sim::disk_image::Snapshot;
use crate::sim::scenario::dialect::Dialect;
use crate::sim::scenario::selection::Selection;
use crate::types::{NodeId, Timestamp};

/// A message on its way.
#[derive(Clone, Debug)]
pub(super) struct Packet<P: Dialect> {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) message: P::Message,
    /// What travels with it.
    pub(super) snapshot: Option<Snapshot>,
    /// When it arrives, if nothing holds it up.
    pub(super) due: Timestamp,
}

impl<P: Dialect> Packet<P> {
    pub(super) fn words(&self) -> String {
        let size = self.snapshot.as_ref().map_or(String::new(), |snapshot| {
            format!(" with snapshot {}@{}", snapshot.meta.index, snapshot.meta.term)
        });
        format!("{}{size}", P::say(&self.message))
    }
}

/// The paths between nodes.
#[derive(Clone, Debug)]
pub(super) struct Wire<P: Dialect> {
    flight: Vec<Packet<P>>,
    /// Directed paths on which whatever is sent is lost.
    cut: BTreeSet<(NodeId, NodeId)>,
    holds: Vec<Selection>,
    pub(super) delay: Duration,
}

impl<P: Dialect> Default for Wire<P> {
    fn default() -> Self {
        Self { flight: Vec::new(), cut: BTreeSet::new(), holds: Vec::new(), delay: Duration::ZERO }
    }
}

impl<P: Dialect> Wire<P> {
    pub(super) fn send(&mut self, packet: Packet<P>) {
        self.flight.push(packet);
    }

    /// The places of the messages that are meant.
    pub(super) fn find(&self, selection: &Selection) -> Vec<usize> {
        let matches =
            |packet: &Packet<P>| selection.matches(packet.from, packet.to, P::kind(&packet.message));
        let matching = self.flight.iter().enumerate().filter(|(_, packet)| matches(packet));
        selection.chosen(matching.map(|(place, _)| place).collect())
    }

    pub(super) fn at(&self, place: usize) -> Option<&Packet<P>> {
        self.flight.get(place)
    }

    /// Takes the message at a place.
    pub(super) fn take(&mut self, place: usize) -> Option<Packet<P>> {
        (place < self.flight.len()).then(|| self.flight.remove(place))
    }

    /// Takes the first message that has arrived by `now` and that nothing holds up.
    pub(super) fn arrival(
        &mut self,
        now: Timestamp,
        is_waiting: impl Fn(NodeId) -> bool,
    ) -> Option<Packet<P>> {
        let free = |packet: &Packet<P>| packet.due <= now && !is_waiting(packet.to) && !self.is_held(packet);
        let place = self.flight.iter().position(free)?;
        self.take(place)
    }

    /// When the next message arrives that nothing holds up.
    pub(super) fn next_arrival(&self, is_waiting: impl Fn(NodeId) -> bool) -> Option<Timestamp> {
        let free = |packet: &&Packet<P>| !is_waiting(packet.to) && !self.is_held(packet);
        self.flight.iter().filter(free).map(|packet| packet.due).min()
    }

    pub(super) fn is_held(&self, packet: &Packet<P>) -> bool {
        self.holds.iter().any(|hold| hold.matches(packet.from, packet.to, P::kind(&packet.message)))
    }

    pub(super) fn hold(&mut self, selection: Selection) {
        self.holds.push(selection);
    }

    /// Forgets a hold, or all of them. Says whether there was one.
    pub(super) fn release(&mut self, selection: Option<&Selection>) -> bool {
        let before = self.holds.len();
        self.holds.retain(|hold| selection.is_some_and(|released| hold != released));
        self.holds.len() < before
    }

    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to))
    }

    pub(super) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cut.insert((from, to));
    }

    pub(super) fn heal(&mut self, from: NodeId, to: NodeId) {
        self.cut.remove(&(from, to));
    }
}
