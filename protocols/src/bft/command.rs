//! The commands of a member's host, and the work that the machine gives to the application.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::bft::checkpoint::CertifiedCheckpoint;
use crate::bft::committee::Committee;
use crate::bft::evidence::Evidence;
use crate::bft::request::{SignedReply, SignedRequest};
use crate::bft::signatures::{Hash256, PublicKey};
use crate::log::{Body, Entry};
use crate::types::LogTime;

/// A request to the local member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum BftCommand {
    /// Orders a client's request, and replies once it is executed here. A client submits it to every member.
    Submit(SignedRequest),
    /// Signs this member's consent to the next committee, and replies once that is ordered. The change needs a quorum of members.
    Approve(Committee),
    /// Replies once this member has executed all that was final before. A member can have ten a second ordered.
    Barrier,
    /// Tells the wall clock, in nanoseconds since 1970.
    SetClock(LogTime),
    /// Asks for [`BftReply::Status`].
    Status,
    /// Asks for [`BftReply::Evidence`].
    Evidence,
    /// Asks for [`BftReply::Handovers`].
    Handovers,
    /// Asks for [`BftReply::LastSession`] of a client's key.
    LastSession(PublicKey),
}

/// The answer to a [`BftCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BftReply {
    /// What became of a request or an approval.
    Signed(SignedReply),
    /// This member does not wait for the request. Others may still order it.
    Refused(BftRefusal),
    /// The clock is set.
    Done,
    /// The member's state.
    Status(Box<BftStatus>),
    /// One proof for each key that was caught.
    Evidence(Vec<Evidence>),
    /// The checkpoint that ended each epoch, oldest first. [`Committee::after`] verifies them.
    Handovers(Vec<CertifiedCheckpoint>),
    /// The highest session that the key has used, or 0.
    LastSession(u64),
}

/// Why one member refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum BftRefusal {
    /// The key is not listed, or the session is 0.
    #[error("the group does not list the key that signed the request")]
    UnknownKey,
    /// The signature is wrong, or for another group.
    #[error("the request's signature is not valid for this group")]
    BadSignature,
    /// The request does not fit into a block.
    #[error("the request is larger than the limit of {0} bytes")]
    TooLarge(usize),
    /// Too much waits. Submit it again.
    #[error("too many requests wait at this member")]
    Busy,
    /// The approved committee does not have the number of the next epoch, which this is.
    #[error("the next committee must have the epoch {0}")]
    WrongEpoch(u64),
    /// The committee does not list this node.
    #[error("this node is no member of the group")]
    NotMember,
    /// The member's disk is full or has failed.
    #[error("this member cannot write to its disk")]
    Storage,
}

/// What a member knows of its group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BftStatus {
    /// The current committee, with its epoch.
    pub committee: Committee,
    /// Whether the committee lists this member's key.
    pub is_voter: bool,
    /// The current view. Each epoch starts with view 0.
    pub view: u64,
    /// The name of the view's leader.
    pub leader: String,
    /// The height of the last block known to be final.
    pub finalized: u64,
    /// The height of the last block executed here.
    pub executed: u64,
    /// The height of the last checkpoint that is certified and stored here.
    pub checkpoint: u64,
    /// Requests that wait.
    pub pending: usize,
    /// Bytes of the blocks, snapshots, requests and votes in memory.
    pub held_bytes: usize,
    /// How many members have approved one same next committee.
    pub approvals: usize,
    /// The [`Committee::digest`] that each member has last approved in this epoch.
    pub approved: BTreeMap<PublicKey, Hash256>,
    /// The height of the last checkpoint at which this member's state differed from that of an honest member.
    pub diverged: Option<u64>,
    /// Messages dropped because their sender had used up its share of processor time.
    pub throttled: u64,
    /// The time of the last executed command. It never decreases.
    #[serde(default)]
    pub time: LogTime,
}

/// What observers are told.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BftEvent {
    /// A view began.
    View {
        /// Its number.
        view: u64,
        /// The name of its leader.
        leader: String,
    },
    /// An epoch began.
    Epoch(Committee),
    /// A member was caught. Told once for each key.
    Evidence(Box<Evidence>),
    /// The checkpoint at this height is certified and stored, and the log before it is deleted.
    Checkpoint(u64),
    /// The state was replaced by the verified snapshot at this height.
    Installed(u64),
    /// The state at this height differs from that of an honest member: the state machine is not deterministic.
    Diverged(u64),
}

/// What an applied entry asks of the application. The application returns exactly one result for each entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppWork<'a> {
    /// Execute a command, with the entry's index and time. The result is its reply.
    /// The entry's session tag holds the first eight bytes of the client's key, little-endian. Duplicates never come here.
    Execute(&'a Bytes),
    /// The result is the whole state, in the same bytes on every member.
    Snapshot,
    /// Replace the state by this verified snapshot. The result is empty.
    Restore(&'a Bytes),
}

impl<'a> AppWork<'a> {
    /// Reads an entry that the machine applies.
    #[must_use]
    pub fn of(entry: &'a Entry) -> Self {
        match &entry.body {
            Body::Command { payload, .. } => Self::Execute(payload),
            Body::Configuration(state) => Self::Restore(state),
            Body::Noop | Body::Withheld => Self::Snapshot,
        }
    }
}
