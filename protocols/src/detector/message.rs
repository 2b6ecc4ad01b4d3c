//! Messages, commands, replies and events of the failure detector.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::types::NodeId;

/// Between the detectors of two nodes, always in a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Are you there? Owed: an [`Message::Answer`] at once.
    Probe {
        /// The sender's number for this probe.
        number: u64,
        /// Whether the sender suspects the receiver, which is slow then (Lifeguard's buddy system).
        suspected: bool,
    },
    /// Answers a probe.
    Answer {
        /// The number of the probe.
        number: u64,
    },
    /// The subject did not answer the sender. Owed: a probe of it, and a [`Message::Report`] within the interval.
    Request {
        /// The number of the sender's probe.
        number: u64,
        /// Who is to be probed.
        subject: NodeId,
    },
    /// Answers a request.
    Report {
        /// The number in the request.
        number: u64,
        /// Whether the subject answered.
        answered: bool,
    },
}

/// A request of this node's users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Takes the place of the members before. Which of them this node probes follows from [`super::subjects`].
    Members {
        /// All nodes of the cluster.
        members: BTreeSet<NodeId>,
    },
}

/// The answer to every command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command is carried out.
    Done,
}

/// What this node sees of another one has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The node answered neither this one nor its helpers for the whole time of a suspicion.
    Unreachable {
        /// The node.
        peer: NodeId,
    },
    /// A node that was unreachable answers again.
    Reachable {
        /// The node.
        peer: NodeId,
    },
}
