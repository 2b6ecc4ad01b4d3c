//! The error of a request to a replicated service. It says whether the request may have taken effect.
//!
//! The same on the node that was asked and on the wire between it and the leader. What fails below a service, in an ask, a search for an actor or a
//! driver, is translated here and nowhere else.

use serde::{Deserialize, Serialize};
use synod_actors::actor::{CallRules, LookupError};
use synod_actors::overload::RequestMark;
use synod_macros::Wire;
use synod_protocols::raft::Refusal;
use synod_protocols::{NodeId, Outcome};
use synod_wire::error::{AskError, Cause};

use crate::driver::CommandError;
use crate::replicated::membership::no_successor::NoSuccessor;
use crate::replicated::membership::unfit::Unfit;

/// A request that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire, thiserror::Error)]
#[error("{cause}")]
pub struct ReplicaError {
    /// What was wrong.
    pub cause: ReplicaCause,
    /// Whether the request may have taken effect.
    pub outcome: Outcome,
}

/// What was wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicaCause {
    /// No leader is known.
    #[error("no leader is known")]
    NoLeader,
    /// The node asked does not lead.
    #[error("the node does not lead")]
    NotLeader {
        /// Who does, as far as that node knows.
        leader: Option<NodeId>,
    },
    /// Leadership moves, by intent or not, before the request was committed.
    #[error("leadership moves")]
    LeadershipMoves,
    /// Too much is waiting already.
    #[error("too much is waiting")]
    Busy,
    /// The disk has no room.
    #[error("the disk is full")]
    NoSpace,
    /// The encoded request exceeds a limit.
    #[error("{size} bytes exceed the limit of {limit}")]
    TooLarge {
        /// The size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The deadline passed.
    #[error("the deadline passed")]
    Timeout,
    /// The way to the leader failed.
    #[error("the leader could not be asked: {0}")]
    Link(String),
    /// The replica has stopped, or its disk has failed.
    #[error("the replica has stopped")]
    Stopped,
    /// The request is older than what is remembered of its session.
    #[error("the session no longer remembers the request")]
    SessionExpired,
    /// The replicas do not understand the request; it changed nothing on any of them.
    #[error("the replicas do not understand the request")]
    Unsupported,
    /// The request's tag was used for another command, which took effect.
    #[error("the request's tag was used for another command")]
    TagReused,
    /// The request took effect, at an earlier attempt whose reply was too long to be remembered, or with one that cannot be encoded or sent.
    #[error("the request took effect, and its reply is not to be had")]
    ReplyNotKept,
    /// No group can have these members.
    #[error("{0}")]
    Members(Unfit),
    /// Leadership cannot be handed to whom it was asked for.
    #[error("{0}")]
    Successor(NoSuccessor),
    /// Another change of members is under way, or took this one's place.
    #[error("another change of members is under way")]
    ChangeInProgress,
    /// The state machine, or the node that was asked, does not allow such a request; nothing changed. That is final: no other node is asked. While nodes
    /// are started one after another with other rules (`NodeBuilder::callers`), some refuse what the rest allow; ask again when all have them.
    #[error("the request is not allowed: {0}")]
    Forbidden(String),
}

impl ReplicaError {
    /// The request did not take effect.
    #[must_use]
    pub const fn not_executed(cause: ReplicaCause) -> Self {
        Self { cause, outcome: Outcome::NotExecuted }
    }

    /// The request may have taken effect.
    #[must_use]
    pub const fn unknown(cause: ReplicaCause) -> Self {
        Self { cause, outcome: Outcome::Unknown }
    }

    /// Fails for a write in a request that may only read.
    pub(crate) fn check_write(is_open_to_readers: &dyn Fn() -> bool) -> Result<(), Self> {
        RequestMark::count_call();
        if CallRules::of_reader().is_none() || is_open_to_readers() {
            return Ok(());
        }
        CallRules::check_write_or(ReplicaCause::Forbidden).map_err(Self::not_executed)
    }

    /// Whether the same request may fare better a moment later, or elsewhere.
    pub(crate) const fn is_passing(&self) -> bool {
        match self.cause {
            ReplicaCause::NoLeader
            | ReplicaCause::NotLeader { .. }
            | ReplicaCause::LeadershipMoves
            | ReplicaCause::Busy
            | ReplicaCause::Link(_) => true,
            ReplicaCause::NoSpace
            | ReplicaCause::TooLarge { .. }
            | ReplicaCause::Timeout
            | ReplicaCause::Stopped
            | ReplicaCause::SessionExpired
            | ReplicaCause::Unsupported
            | ReplicaCause::TagReused
            | ReplicaCause::ReplyNotKept
            | ReplicaCause::Members(_)
            | ReplicaCause::Successor(_)
            | ReplicaCause::ChangeInProgress
            | ReplicaCause::Forbidden(_) => false,
        }
    }

    /// The machine refused a command of `size` bytes.
    pub(crate) fn refused(refusal: Refusal, size: usize) -> Self {
        let cause = match refusal {
            Refusal::NotLeader { leader } => ReplicaCause::NotLeader { leader },
            Refusal::Busy => ReplicaCause::Busy,
            Refusal::TooLarge { limit } => ReplicaCause::TooLarge { size, limit },
            Refusal::NoSpace => ReplicaCause::NoSpace,
            Refusal::Transferring | Refusal::TransferFailed | Refusal::LeadershipLost => {
                ReplicaCause::LeadershipMoves
            }
            Refusal::Successor(error) => ReplicaCause::Successor(error.into()),
            Refusal::Members(error) => ReplicaCause::Members(error.into()),
            Refusal::ChangeInProgress | Refusal::Superseded => ReplicaCause::ChangeInProgress,
            Refusal::SnapshotFailed | Refusal::StorageFailed | Refusal::Stopped => ReplicaCause::Stopped,
        };
        Self { cause, outcome: refusal.outcome() }
    }
}

impl From<CommandError> for ReplicaError {
    fn from(error: CommandError) -> Self {
        let cause = match error {
            CommandError::Busy => ReplicaCause::Busy,
            CommandError::NoSuchMachine | CommandError::Stopped | CommandError::Lost => ReplicaCause::Stopped,
        };
        Self { cause, outcome: error.outcome() }
    }
}

impl From<LookupError> for ReplicaError {
    fn from(error: LookupError) -> Self {
        Self::not_executed(match error {
            LookupError::Denied(_) => ReplicaCause::Forbidden(error.to_string()),
            LookupError::WrongInterface { .. } => ReplicaCause::Unsupported,
            LookupError::NotFound(_) | LookupError::Unreachable { .. } => {
                ReplicaCause::Link(error.to_string())
            }
        })
    }
}

impl From<AskError> for ReplicaError {
    /// What is refused however often it is asked is no fault of the link, which would be tried again.
    fn from(error: AskError) -> Self {
        let cause = match error.cause {
            Cause::Timeout => ReplicaCause::Timeout,
            Cause::MailboxFull | Cause::LinkFull => ReplicaCause::Busy,
            Cause::TooLarge | Cause::Encode if error.outcome == Outcome::Unknown => {
                ReplicaCause::ReplyNotKept
            }
            Cause::TooLarge => ReplicaCause::Forbidden("it is too large to be sent".to_owned()),
            Cause::Denied => ReplicaCause::Forbidden("this node may not ask the leader's".to_owned()),
            Cause::Unsupported | Cause::Encode | Cause::Decode => ReplicaCause::Unsupported,
            Cause::Unreachable
            | Cause::NoSuchActor
            | Cause::Stopped
            | Cause::StaleIncarnation
            | Cause::Panicked
            | Cause::LinkLost
            | Cause::Cancelled
            | Cause::Unbound
            | Cause::Quarantined
            | Cause::Other => ReplicaCause::Link(error.cause.to_string()),
        };
        Self { cause, outcome: error.outcome }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_refused_for_good_is_not_tried_again() {
        let permanent = [Cause::TooLarge, Cause::Denied, Cause::Unsupported, Cause::Encode, Cause::Decode];
        for (cause, ..) in Cause::ALL {
            for outcome in [Outcome::NotExecuted, Outcome::Unknown] {
                let told = ReplicaError::from(AskError { cause, outcome });
                assert_eq!(told.outcome, outcome, "{cause}");
                let passes = !permanent.contains(&cause) && cause != Cause::Timeout;
                assert_eq!(told.is_passing(), passes, "{cause}: {told:?}");
            }
        }
    }
}
