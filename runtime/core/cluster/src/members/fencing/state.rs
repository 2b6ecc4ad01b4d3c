//! One node's knowledge of broken links and fences.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_actors::actor::ActorSystem;
use synod_macros::Wire;
use synod_protocols::repair::{Delays, SlowCause};
use synod_protocols::{NodeId, Timestamp};
use tokio::sync::Notify;

use crate::members::fencing::link_history::LinkHistory;
use crate::members::fencing::row::{FenceRow, KnownFences};

/// After this time, a report that was not repeated no longer counts. Few get through a network that flaps.
const REPORT_LIFETIME: Duration = Duration::from_secs(30);
/// The same for the delays in a report.
const DELAYS_LIFETIME: Duration = Duration::from_secs(5);

/// What is wrong at one member.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct FitnessReport {
    pub(crate) node: NodeId,
    pub(crate) broken_links: BTreeSet<NodeId>,
    pub(crate) has_bad_disk: bool,
    /// By the number of their cause. Empty if they are negligible.
    #[serde(default)]
    pub(crate) delays: Vec<Duration>,
}

pub struct Fencing {
    system: ActorSystem,
    pub(crate) links: Mutex<LinkHistory>,
    /// The hosts of this node's pools, and those that its calls to entities have missed.
    pub needed_peers: Mutex<BTreeSet<NodeId>>,
    /// Told when the row has changed.
    pub(crate) changed: Notify,
    known: Mutex<KnownFences>,
    reports: Mutex<Vec<(Timestamp, FitnessReport)>>,
}

impl FitnessReport {
    pub(crate) fn is_well(&self) -> bool {
        self.broken_links.is_empty() && !self.has_bad_disk && self.delays.is_empty()
    }
}

impl Fencing {
    pub(crate) fn new(system: ActorSystem) -> Self {
        let (links, needed_peers, changed, known, reports) = Default::default();
        Self { system, links, needed_peers, changed, known, reports }
    }

    /// The row that is in force.
    pub fn row(&self) -> FenceRow {
        self.known().row
    }

    /// The members that are fenced or cannot store.
    pub fn unfit(&self) -> BTreeSet<NodeId> {
        let row = self.row();
        &row.fenced | &row.bad_disks
    }

    /// The members that are slow or drained of leaders.
    pub fn demoted(&self) -> BTreeSet<NodeId> {
        let FenceRow { slow, drained: mut demoted, .. } = self.known().row;
        demoted.extend(slow.iter().map(|(node, _)| *node));
        demoted
    }

    pub(crate) fn known(&self) -> KnownFences {
        self.known.lock().clone()
    }

    /// Takes the row, unless a later one is known.
    pub(crate) fn learn(&self, fences: KnownFences) {
        let mut known = self.known.lock();
        if fences.index > known.index && std::mem::replace(&mut *known, fences).row != known.row {
            self.changed.notify_waiters();
        }
    }

    /// Replaces the earlier report of the same member.
    pub(crate) fn record(&self, mut report: FitnessReport) {
        report.delays.truncate(SlowCause::ALL.len());
        let (now, mut reports) = (self.system.core.now(), self.reports.lock());
        reports.retain(|(at, it)| it.node != report.node && now.since(*at) < REPORT_LIFETIME);
        reports.extend((!report.is_well()).then_some((now, report)));
    }

    pub(crate) fn reports(&self) -> Vec<FitnessReport> {
        let (now, reports) = (self.system.core.now(), self.reports.lock());
        reports.iter().filter(|(at, _)| now.since(*at) < REPORT_LIFETIME).map(|(_, it)| it.clone()).collect()
    }

    /// Zeros for a member without a report. `None` if its reports have stopped.
    pub(crate) fn reported_delays(&self, node: NodeId) -> Option<Delays> {
        let (now, reports) = (self.system.core.now(), self.reports.lock());
        let found = reports.iter().find(|(at, it)| it.node == node && now.since(*at) < REPORT_LIFETIME);
        let Some((at, report)) = found else { return Some(Delays::default()) };
        let delay = |cause: SlowCause| report.delays.get(cause as usize).copied().unwrap_or_default();
        (now.since(*at) < DELAYS_LIFETIME).then(|| Delays::from_fn(delay))
    }
}
