//! Tells a node's broken links from those that are missing after a crash, a restart or a pause. It does no I/O.

use std::time::Duration;

use synod_protocols::Timestamp;
use synod_transport::PeerName;

use crate::services::members::view::View;

/// How long a node takes to dial its peers again.
const REDIAL_TIME: Duration = Duration::from_secs(3);
/// Minimum time between two confirmations that make a link broken. They may be of two breaks, so a flapping link counts.
const BROKEN_AFTER: Duration = Duration::from_secs(4);
/// How long a link has to work before its breaks are forgotten.
const HEALED_AFTER: Duration = Duration::from_secs(30);
/// After a longer time between two observations, the node was paused or overloaded.
const OBSERVATION_GAP_MAX: Duration = Duration::from_millis(1_500);

#[derive(Default)]
pub(crate) struct LinkHistory {
    observed: Timestamp,
    /// When the node last had a reason of its own to lack links.
    disturbed: Timestamp,
    /// The running members without a link at the last observation.
    missing: Vec<PeerName>,
    suspects: Vec<SuspectLink>,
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
    /// Call it about twice a second, with the running members to which there is no link.
    pub(crate) fn observe(&mut self, now: Timestamp, view: &View, missing: Vec<PeerName>) {
        let is_alone = missing.len() + 1 >= view.present().count();
        if is_alone || now.since(self.observed) > OBSERVATION_GAP_MAX {
            self.disturbed = now;
        }
        self.suspects.retain_mut(|link| {
            if missing.contains(&link.peer) {
                link.last_missing = now;
            }
            let is_explained = self.disturbed == now || process(view, &link.peer) != Some(link.incarnation);
            (link.is_broken || !is_explained) && now.since(link.last_missing) < HEALED_AFTER
        });
        (self.observed, self.missing) = (now, missing);
    }

    /// Whether the node has run, with some link, for long enough to have all links.
    pub(crate) fn is_steady(&self, now: Timestamp) -> bool {
        now.since(self.observed) <= OBSERVATION_GAP_MAX && self.observed.since(self.disturbed) >= REDIAL_TIME
    }

    /// The peers whose links are missing for an unknown reason.
    pub(crate) fn in_doubt(&self, now: Timestamp) -> Vec<PeerName> {
        let is_open = |peer: &&PeerName| self.is_steady(now) && self.broken().all(|it| it != *peer);
        self.missing.iter().filter(is_open).cloned().collect()
    }

    /// A third member has found this peer steady, and the link is still missing.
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
}

fn process(view: &View, name: &PeerName) -> Option<u64> {
    view.members.get(name).filter(|it| it.state.is_present()).map(|it| it.incarnation)
}
