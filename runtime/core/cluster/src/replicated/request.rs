//! The requests to a leader, and its replies.
//!
//! The same on its own node and on the way from others.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_protocols::log::SessionTag;
use synod_protocols::{LogIndex, NodeId};

use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::membership::change::Change;
use crate::replicated::proof::Proof;

/// A request for the replica that leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderRequest {
    /// Executes a command.
    Execute(Execute),
    /// Answers a query from a state that reflects everything acknowledged before.
    Query(Ask),
    /// Leads the group to other members.
    Change(Change),
    /// Hands leadership to this voter, or to the one that is furthest along.
    Transfer(Option<NodeId>),
    /// Gives an index that reflects everything acknowledged before, for a read elsewhere.
    ReadIndex(Proof),
}

/// The reply to a [`LeaderRequest`]. `Q` is the answer to a query: encoded on its way to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderReply<Q = Queried> {
    /// The command took effect.
    Executed(Executed),
    /// The query is answered.
    Queried(Q),
    /// The index from which the members are the new ones, or the one to read at.
    Index(LogIndex),
    /// The new leader.
    Leader(NodeId),
}

impl LeaderRequest {
    /// Whether the request changes nothing.
    pub(crate) const fn is_read(&self) -> bool {
        matches!(self, Self::Query(_) | Self::ReadIndex(_))
    }

    /// Whether it may be sent again after an attempt that may have taken effect.
    pub(crate) const fn is_repeatable(&self) -> bool {
        match self {
            Self::Execute(Execute { session, .. }) => session.is_some(),
            Self::Query(_) | Self::Change(_) | Self::ReadIndex(_) => true,
            // A leader that hands over takes no commands meanwhile.
            Self::Transfer(_) => false,
        }
    }
}

/// A reply of another kind than the request. What was done is not known.
const WRONG_REPLY: ReplicaError = ReplicaError::unknown(ReplicaCause::Unsupported);

impl<Q> LeaderReply<Q> {
    pub(crate) fn executed(self) -> Result<Executed, ReplicaError> {
        if let Self::Executed(executed) = self { Ok(executed) } else { Err(WRONG_REPLY) }
    }

    pub(crate) fn queried(self) -> Result<Q, ReplicaError> {
        if let Self::Queried(answer) = self { Ok(answer) } else { Err(WRONG_REPLY) }
    }

    pub(crate) fn index(self) -> Result<LogIndex, ReplicaError> {
        if let Self::Index(index) = self { Ok(index) } else { Err(WRONG_REPLY) }
    }

    pub(crate) fn leader(self) -> Result<NodeId, ReplicaError> {
        if let Self::Leader(leader) = self { Ok(leader) } else { Err(WRONG_REPLY) }
    }

    /// The same with the answer to a query in another form.
    pub(crate) fn try_map<R>(
        self,
        form: impl FnOnce(Q) -> Result<R, ReplicaError>,
    ) -> Result<LeaderReply<R>, ReplicaError> {
        Ok(match self {
            Self::Executed(executed) => LeaderReply::Executed(executed),
            Self::Queried(answer) => LeaderReply::Queried(form(answer)?),
            Self::Index(index) => LeaderReply::Index(index),
            Self::Leader(leader) => LeaderReply::Leader(leader),
        })
    }
}

/// A command on its way to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct Execute {
    /// Who asks.
    pub session: Option<SessionTag>,
    /// The encoded command.
    pub payload: Bytes,
    /// Whether the caller's node refuses commands of this machine because of an overload. Release 0.4.0 lacks it.
    #[serde(default)]
    pub is_shedding: bool,
}

/// What became of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct Executed {
    /// Its log index.
    pub index: LogIndex,
    /// The encoded result.
    pub result: Bytes,
    /// Whether a node has lately sent a command with [`Execute::is_shedding`]. Release 0.4.0 lacks it.
    #[serde(default)]
    pub is_overloaded: bool,
}

/// A query on its way to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct Ask {
    /// The encoded query.
    pub payload: Bytes,
    /// What is to show that the leader leads.
    pub proof: Proof,
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct Queried {
    /// The last index whose effect the answer reflects.
    pub index: LogIndex,
    /// The encoded answer.
    pub answer: Bytes,
}
