//! The identity of a cluster, and the greeting that carries it over a link.
//!
//! Not the cluster's name, which certificates prove and several foundings may share. `admission` compares greetings.

use std::fmt;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_protocols::raft::Restoration;
use synod_protocols::{LogIndex, NodeId};
use synod_wire::{Form, encode};

use super::closure_epoch::ClosureEpoch;
use super::format_level::FormatLevel;

/// Maximum number of predecessors and of lost nodes, so that a greeting fits into a hello.
const PREDECESSORS_MAX: usize = 16;
const LOST_MAX: usize = 48;

/// The name of the protocol whose frames carry a changed greeting over a link that is up.
pub(crate) const GREETINGS: &str = "synod.greeting";

/// Maximum size of an encoded greeting or identity, in bytes.
pub const GREETING_BYTES_MAX: usize = 900;

/// Tells one founding, restore or recovery of a cluster from every other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// Random.
    pub number: u64,
    /// An index of the first map from the time when the cluster got it. A later restore or recovery skips far beyond it.
    pub index: LogIndex,
    /// The wall clock at that time, in milliseconds after the Unix epoch.
    pub since_ms: u64,
    /// A hash of the backup that the cluster began with, or zero.
    pub backup: u64,
    /// The numbers of the clusters that this one was recovered from, latest first.
    pub predecessors: Vec<u64>,
    /// The nodes that those recoveries gave up.
    pub lost: Vec<NodeId>,
    /// The row of the first map has the present level. Other copies may have an earlier one.
    #[serde(default)]
    pub level: FormatLevel,
    /// Whether the cluster is closed for writes.
    #[serde(default, skip_serializing_if = "ClosureEpoch::is_zero")]
    pub closure: ClosureEpoch,
}

/// What a member tells another one about its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    /// Grows with each change during the life of a process. Hellos and frames overtake each other.
    pub version: u64,
    /// `None` until the sender knows it.
    pub(crate) identity: Option<ClusterIdentity>,
    /// Whether the sender has no entry of the first map. It may have a restored snapshot.
    pub(crate) is_empty: bool,
    /// A hash of the backup that the sender's directory was restored from, or zero.
    pub(crate) backup: u64,
    /// Whether the sender's cluster has the receiver as a member.
    pub(crate) lists_receiver: bool,
    /// Whether the sender follows a leader of its first map, or is one.
    pub(crate) has_leader: bool,
    /// A bit for each capability of the sender.
    #[serde(default)]
    pub(crate) capabilities: u64,
    /// The formats that the sender writes.
    #[serde(default)]
    pub level: FormatLevel,
    /// Whether the sender's log was empty at its start.
    #[serde(default)]
    pub(crate) is_unused: bool,
    /// Whether the sender knows that its cluster is being founded, and so has no data of an earlier version.
    #[serde(default)]
    pub(crate) is_founding: bool,
    /// The epoch on the sender's disk.
    #[serde(default, skip_serializing_if = "ClosureEpoch::is_zero")]
    pub stored_closure: ClosureEpoch,
}

impl ClusterIdentity {
    /// Makes this the successor of `predecessor`, if that is known, after a recovery without the nodes in `lost`.
    pub fn recovered_from(self, predecessor: Option<Self>, lost: impl Iterator<Item = NodeId>) -> Self {
        let level = predecessor.as_ref().map_or(self.level, |before| before.level);
        let closure = predecessor.as_ref().map_or(self.closure, |before| before.closure);
        let (numbers, earlier) = predecessor.map_or_else(Default::default, |before| {
            ([vec![before.number], before.predecessors].concat(), before.lost)
        });
        let predecessors = numbers.into_iter().take(PREDECESSORS_MAX).collect();
        let mut lost: Vec<NodeId> = lost.collect();
        let earlier: Vec<NodeId> = earlier.into_iter().filter(|node| !lost.contains(node)).collect();
        lost.extend(earlier);
        lost.truncate(LOST_MAX);
        Self { predecessors, lost, level, closure, ..self }
    }

    /// The identity as its file and its row have it.
    pub fn encoded(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        encode(self, Form::Named, &mut bytes).expect("an identity is numbers");
        bytes.freeze()
    }

    /// Whether a restore or recovery lies between the first map at `index` and this cluster.
    pub fn is_later_than(&self, index: LogIndex) -> bool {
        index < self.index && Restoration::parts(index, self.index)
    }

    /// Whether a restore or recovery lies between this cluster and the first map at `index`.
    pub fn is_earlier_than(&self, index: LogIndex) -> bool {
        self.index < index && Restoration::parts(self.index, index)
    }
}

impl fmt::Display for ClusterIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greeting_fits_into_a_hello_after_any_number_of_recoveries() {
        let closure = ClosureEpoch::default().closed();
        let large = |number: u64| u64::MAX - number;
        let fresh = |number| ClusterIdentity {
            number: large(number),
            index: LogIndex(u64::MAX),
            since_ms: u64::MAX,
            backup: u64::MAX,
            closure,
            ..ClusterIdentity::default()
        };
        let lost = |round: u64| (0..5).map(move |node| NodeId(large(5 * round + node)));
        let identity =
            (1..100).fold(fresh(0), |before, round| fresh(round).recovered_from(Some(before), lost(round)));
        assert_eq!((identity.predecessors[0], identity.lost[0]), (large(98), NodeId(large(495))));
        let greeting = Greeting {
            version: u64::MAX,
            identity: Some(identity),
            backup: u64::MAX,
            stored_closure: closure,
            ..Greeting::default()
        };
        let mut bytes = BytesMut::new();
        encode(&greeting, Form::Named, &mut bytes).unwrap();
        assert!(bytes.len() <= GREETING_BYTES_MAX, "{}", bytes.len());
    }
}
