//! Messages, commands, replies and events of a store of registers.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::paxos::acceptor::Proposal;
use crate::paxos::ballot::Ballot;
use crate::paxos::registers::cell::{Cell, Change, Register};
use crate::paxos::registers::members::Members;
use crate::paxos::registers::status::Status;
use crate::types::{NodeId, Outcome, StoreId};

/// Between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// To an acceptor, about one key.
    Ask {
        /// The proposer's epoch. An acceptor answers in its own only.
        epoch: u64,
        /// Which key.
        key: Bytes,
        /// What is asked.
        request: Request,
    },
    /// Phase 1b: the acceptor promised, and this is what it had accepted.
    Promised {
        /// Which key.
        key: Bytes,
        /// The ballot that was asked for.
        ballot: Ballot,
        /// What it had accepted last.
        accepted: Option<Proposal<Cell>>,
    },
    /// Phase 2b: the acceptor accepted, and promised what the request asked for with it.
    Accepted {
        /// Which key.
        key: Bytes,
        /// The proposal's ballot.
        ballot: Ballot,
    },
    /// The acceptor has promised a greater ballot to another proposer.
    Refused {
        /// Which key.
        key: Bytes,
        /// The ballot that was asked for.
        ballot: Ballot,
        /// The greater one.
        promised: Ballot,
    },
    /// The answer to [`Request::Read`].
    Holds {
        /// Which key.
        key: Bytes,
        /// The question's number.
        number: u64,
        /// What the acceptor accepted last.
        accepted: Option<Proposal<Cell>>,
    },
    /// Which disk a member has. The receiver remembers it and owes [`Message::Known`].
    Introduce {
        /// The sender's disk.
        store: StoreId,
    },
    /// Which disk the sender knew the receiver by; the one that it has now if it knew none. Zero if the receiver is no member.
    Known {
        /// The receiver's disk.
        store: StoreId,
    },
    /// The sender's epoch. A receiver with a later one owes [`Message::Members`], and one with an earlier one asks for them so.
    Epoch(u64),
    /// The members of the sender's epoch.
    Members(Members),
    /// Asks how the receiver stands in this epoch.
    Probe {
        /// The epoch.
        epoch: u64,
    },
    /// The answer to [`Message::Probe`].
    Present {
        /// The epoch.
        epoch: u64,
        /// The sender's disk.
        store: StoreId,
        /// Whether it votes.
        votes: bool,
        /// Whether its disk is free of registers, so that it may become a member.
        is_clean: bool,
    },
    /// The new members have every register that the sender had when this epoch began.
    Copied {
        /// The epoch.
        epoch: u64,
    },
}

/// What is asked of an acceptor about one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Phase 1a: promise to accept nothing below this ballot.
    Prepare(Ballot),
    /// Phase 2a: accept this, and promise the next ballot to the same proposer: its next change needs no phase 1.
    Accept {
        /// What to accept.
        proposal: Proposal<Cell>,
        /// What to promise.
        next: Ballot,
    },
    /// Tell what was accepted last. Changes nothing.
    Read(u64),
    /// Forget the register. All members have said that it has no value, and that its tombstone is old.
    Forget,
}

/// A request of this node's users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// What does a register hold?
    Get {
        /// Which key; not empty.
        key: Bytes,
    },
    /// Change a register.
    Change {
        /// Which key; not empty.
        key: Bytes,
        /// The change.
        change: Change,
    },
    /// Let these nodes keep the registers. They take over once they have all of them.
    SetMembers {
        /// The nodes; not empty.
        nodes: BTreeSet<NodeId>,
    },
    /// How does this node's part stand?
    Status,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The register holds this. To a change: its condition did not hold, or there was nothing to delete, and nothing changed.
    Holds(Register),
    /// The change took effect.
    Changed {
        /// The register's version since.
        version: u64,
        /// Whether it had a value before.
        had_value: bool,
    },
    /// How this node's part stands. To [`Command::SetMembers`]: the change has begun.
    Status(Box<Status>),
    /// There is no answer.
    Refused(Refusal),
}

/// Why there is no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// No majority answered in time.
    NoQuorum(Outcome),
    /// Others have changed the register so often meanwhile that nobody can tell whether the change took effect.
    Overtaken,
    /// This node's disk has failed.
    Failed(Outcome),
    /// Members change already.
    Changing,
    /// This node does not answer, or it still deletes what it kept as an earlier member. The members stay as they are.
    Missing(NodeId),
}

impl Refusal {
    /// Whether the change may have taken effect.
    #[must_use]
    pub const fn outcome(self) -> Outcome {
        match self {
            Self::NoQuorum(outcome) | Self::Failed(outcome) => outcome,
            Self::Overtaken => Outcome::Unknown,
            Self::Changing | Self::Missing(_) => Outcome::NotExecuted,
        }
    }
}

/// News for this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Other members know this node by another disk. It does not vote until it has every register again, for which it asks by itself.
    DiskLost,
    /// Other members do not know this node as one. It does not vote.
    Stranger,
    /// An epoch with these members has begun.
    Members(Members),
    /// So many tombstones are on this node's disk.
    Marks(usize),
    /// The store began with other members than this node was told. It goes on with those.
    OtherMembers,
}
