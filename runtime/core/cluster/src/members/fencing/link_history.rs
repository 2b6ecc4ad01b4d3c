//! Tells a node's broken links from those that are missing after a crash, a restart or a pause. It does no I/O.

use std::time::Duration;

use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::PeerName;
use synod_wire::address::node_id;

use crate::members::view::View;

/// How long a node takes to dial its peers again.
const REDIAL_TIME: Duration = Duration::from_secs(3);
/// Minimum time between two confirmations that make a link broken. They may be of two breaks, so a flapping link counts.
const BROKEN_AFTER: Duration = Duration::from_secs(4);
/// How long a link has to work before its breaks are forgotten.
const HEALED_AFTER: Duration = Duration::from_secs(30);
/// After a longer time between two observations, the node was paused or overloaded.
const OBSERVATION_GAP_MAX: Duration = Duration::from_millis(1_500);
/// Links that end for one cause do so within this time.
const SAME_CAUSE_WITHIN: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct LinkHistory {
    observed: Timestamp,
    /// When the node last had a reason of its own to lack links.
    disturbed: Timestamp,
    last: LinkObservation,
    /// When a link was last missing at two observations in a row.
    lacked_link: Option<Timestamp>,
    /// When this incarnation last had unanswered probes.
    lacked_answers: Option<Timestamp>,
    suspects: Vec<SuspectLink>,
    losses: Vec<LinkLosses>,
}

/// A node's links at one moment.
#[derive(Default)]
pub(crate) struct LinkObservation {
    pub(crate) own_incarnation: u64,
    /// The running members without a link.
    pub(crate) missing: Vec<PeerName>,
    /// The incarnation of each linked member, and the number of the connection to it.
    pub(crate) connections: VecMap<NodeId, (u64, u64)>,
    pub(crate) has_unanswered_probes: bool,
}

/// How often the link to one process has ended lately, whatever the cause.
struct LinkLosses {
    peer: PeerName,
    incarnation: u64,
    count: u32,
    last_missing: Timestamp,
}

/// A link that was missing while both ends were steady.
struct SuspectLink {
    peer: PeerName,
    incarnation: u64,
    first_confirmed: Timestamp,
    last_missing: Timestamp,
    is_broken: bool,
}

impl LinkHistory {
    /// Call it about twice a second.
    pub(crate) fn observe(&mut self, now: Timestamp, view: &View, mut seen: LinkObservation) {
        let is_alone = seen.missing.len() + 1 >= view.present().count();
        if is_alone || now.since(self.observed) > OBSERVATION_GAP_MAX {
            self.disturbed = now;
        }
        self.suspects.retain_mut(|link| {
            if seen.missing.contains(&link.peer) {
                link.last_missing = now;
            }
            let is_explained = self.disturbed == now || process(view, &link.peer) != Some(link.incarnation);
            (link.is_broken || !is_explained) && now.since(link.last_missing) < HEALED_AFTER
        });
        let ended = self.ended_links(now, view, &seen);
        self.count_losses(now, view, &ended);
        // A missing link keeps its last connection, for comparison with the next one.
        for node in seen.missing.iter().map(node_id) {
            if let Some(connection) = self.last.connections.get(&node) {
                seen.connections.insert(node, *connection);
            }
        }
        (self.observed, self.last) = (now, seen);
    }

    /// Whether the node has run, with some link, for long enough to have all links.
    pub(crate) fn is_steady(&self, now: Timestamp) -> bool {
        now.since(self.observed) <= OBSERVATION_GAP_MAX && self.observed.since(self.disturbed) >= REDIAL_TIME
    }

    /// The peers whose links are missing for an unknown reason.
    pub(crate) fn in_doubt(&self, now: Timestamp) -> Vec<PeerName> {
        let is_open = |peer: &&PeerName| self.is_steady(now) && self.broken().all(|it| it != *peer);
        self.last.missing.iter().filter(is_open).cloned().collect()
    }

    /// This peer was steady while the link was missing.
    pub(crate) fn confirm(&mut self, now: Timestamp, view: &View, peer: PeerName) {
        let Some(incarnation) = process(view, &peer).filter(|_| self.is_steady(now)) else { return };
        match self.suspects.iter_mut().find(|link| link.peer == peer) {
            Some(link) => link.is_broken |= now.since(link.first_confirmed) >= BROKEN_AFTER,
            None => self.suspects.push(SuspectLink {
                peer,
                incarnation,
                first_confirmed: now,
                last_missing: now,
                is_broken: false,
            }),
        }
    }

    pub(crate) fn broken(&self) -> impl Iterator<Item = &PeerName> {
        self.suspects.iter().filter(|link| link.is_broken).map(|link| &link.peer)
    }

    /// The peers whose links stay missing, or have a new connection after an outage. Only that shows a short one-way break to its sender.
    fn ended_links(&mut self, now: Timestamp, view: &View, seen: &LinkObservation) -> Vec<PeerName> {
        // A node that rejoins the cluster renews its links between two observations.
        let mut ended = seen.missing.clone();
        ended.retain(|it| self.last.missing.contains(it));
        if !ended.is_empty() {
            self.lacked_link = Some(now);
        }
        if seen.own_incarnation != self.last.own_incarnation {
            self.lacked_answers = None;
        } else if seen.has_unanswered_probes {
            self.lacked_answers = Some(now);
        }
        let is_recent = |at: Timestamp| now.since(at) <= SAME_CAUSE_WITHIN;
        if self.lacked_link.is_some_and(is_recent) || self.lacked_answers.is_some_and(is_recent) {
            for (peer, _) in view.present() {
                let node = node_id(peer);
                let both = self.last.connections.get(&node).zip(seen.connections.get(&node));
                if both.is_some_and(|(old, new)| old.0 == new.0 && old.1 != new.1) {
                    ended.push(peer.clone());
                }
            }
        }
        ended
    }

    /// If most links end together for a second time, this node's own network flaps. No third member can confirm that.
    fn count_losses(&mut self, now: Timestamp, view: &View, ended: &[PeerName]) {
        let was_paused = now.since(self.observed) > OBSERVATION_GAP_MAX;
        self.losses.retain(|it| {
            !was_paused
                && process(view, &it.peer) == Some(it.incarnation)
                && now.since(it.last_missing) < HEALED_AFTER
        });
        for peer in ended {
            if let Some(link) = self.losses.iter_mut().find(|it| it.peer == *peer) {
                link.count += u32::from(now.since(link.last_missing) > SAME_CAUSE_WITHIN);
                link.last_missing = now;
            } else if let Some(incarnation) = process(view, peer) {
                self.losses.push(LinkLosses { peer: peer.clone(), incarnation, count: 1, last_missing: now });
            }
        }
        let flaps = |it: &&LinkLosses| it.count > 1 && now.since(it.last_missing) <= SAME_CAUSE_WITHIN;
        let flapping = self.losses.iter().filter(flaps).count();
        if flapping > 1 && 2 * flapping > view.present().count() {
            let broken = |it: &LinkLosses| SuspectLink {
                peer: it.peer.clone(),
                incarnation: it.incarnation,
                first_confirmed: now,
                last_missing: it.last_missing,
                is_broken: true,
            };
            self.suspects.retain(|link| self.losses.iter().filter(flaps).all(|it| it.peer != link.peer));
            self.suspects.extend(self.losses.iter().filter(flaps).map(broken));
        }
    }
}

fn process(view: &View, name: &PeerName) -> Option<u64> {
    view.members.get(name).filter(|it| it.state.is_present()).map(|it| it.incarnation)
}
