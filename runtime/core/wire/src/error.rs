//! The error of a message that was not answered: its cause, and whether it may have been executed.

use std::fmt;

pub use synod_protocols::Outcome;

/// Why a message was not delivered or not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// There is no link to the target's node, and none came up within the connect timeout.
    Unreachable,
    /// The deadline passed.
    Timeout,
    /// The target's mailbox holds its limit of messages or bytes.
    MailboxFull,
    /// The link's lane holds its limit of unsent bytes, or the peer has its share of what may wait at the target's node.
    LinkFull,
    /// The target's node never had this actor.
    NoSuchActor,
    /// The actor has stopped.
    Stopped,
    /// The reference is of an earlier process of its node.
    StaleIncarnation,
    /// The target does not know this message.
    Unsupported,
    /// The target could not decode the message, or the caller the answer.
    Decode,
    /// The message's `Serialize` refused.
    Encode,
    /// The caller may not call this interface.
    Denied,
    /// The handler panicked.
    Panicked,
    /// The link broke while the answer was awaited.
    LinkLost,
    /// The message exceeds the largest size that travels.
    TooLarge,
    /// The handler dropped the request without an answer.
    Cancelled,
    /// The reference is not bound to a node: bind it first.
    Unbound,
    /// The peer has been taken for dead, and somebody was told so: until it starts again its actors and this node's do not talk.
    /// For an entity: it or this message is set aside.
    Quarantined,
    /// The peer is of a later version and gave a cause that this one does not know.
    Other,
}

/// A message that was not delivered or not answered.
///
/// `{}` prints cause and outcome, such as `timeout, unknown`. `{:#}` also explains them. The log names actor and message at the level `debug`.
///
/// ```
/// use synod::prelude::*;
///
/// fn advice(error: AskError) -> &'static str {
///     match error.outcome {
///         Outcome::NotExecuted => "nothing happened, so you can send it again",
///         Outcome::Unknown => "it may have taken effect, so repeat it only if it is idempotent",
///     }
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AskError {
    /// Why.
    pub cause: Cause,
    /// Whether it may have taken effect.
    pub outcome: Outcome,
}

impl AskError {
    /// The message had no effect.
    #[must_use]
    pub const fn not_executed(cause: Cause) -> Self {
        Self { cause, outcome: Outcome::NotExecuted }
    }

    /// The message may have had its effect.
    #[must_use]
    pub const fn unknown(cause: Cause) -> Self {
        Self { cause, outcome: Outcome::Unknown }
    }
}

impl fmt::Display for AskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.cause, outcome_text(self.outcome))?;
        if !f.alternate() {
            return Ok(());
        }
        let consequence = match self.outcome {
            Outcome::NotExecuted => "had no effect",
            Outcome::Unknown => "may have taken effect",
        };
        write!(f, ": {}; the message {consequence}", self.cause.explanation())
    }
}

impl std::error::Error for AskError {}

/// The text of logs and of HTTP bodies.
#[must_use]
pub const fn outcome_text(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::NotExecuted => "not_executed",
        Outcome::Unknown => "unknown",
    }
}

/// The number of an outcome on the wire.
pub const fn outcome_code(outcome: Outcome) -> u8 {
    match outcome {
        Outcome::NotExecuted => 0,
        Outcome::Unknown => 1,
    }
}

/// The outcome of a peer's report: what we do not know may have happened.
pub const fn outcome_of(code: u8) -> Outcome {
    match code {
        0 => Outcome::NotExecuted,
        _ => Outcome::Unknown,
    }
}

impl Cause {
    #[doc(hidden)]
    pub const ALL: [(Self, u8, &'static str); 18] = [
        (Self::Unreachable, 1, "unreachable"),
        (Self::Timeout, 2, "timeout"),
        (Self::MailboxFull, 3, "mailbox_full"),
        (Self::LinkFull, 4, "link_full"),
        (Self::NoSuchActor, 5, "no_such_actor"),
        (Self::Stopped, 6, "stopped"),
        (Self::StaleIncarnation, 7, "stale_incarnation"),
        (Self::Unsupported, 8, "unsupported"),
        (Self::Decode, 9, "decode"),
        (Self::Encode, 10, "encode"),
        (Self::Denied, 11, "denied"),
        (Self::Panicked, 12, "panicked"),
        (Self::LinkLost, 13, "link_lost"),
        (Self::TooLarge, 14, "too_large"),
        (Self::Cancelled, 15, "cancelled"),
        (Self::Unbound, 16, "unbound"),
        (Self::Quarantined, 17, "quarantined"),
        (Self::Other, 18, "other"),
    ];

    /// The text of logs and metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        Self::ALL[usize::from(self.code()) - 1].2
    }

    const fn explanation(self) -> &'static str {
        match self {
            Self::Unreachable => {
                "there is no link to the receiver's node (check its address and this node's log)"
            }
            Self::Timeout => "no answer came before the deadline",
            Self::MailboxFull => "too many messages wait at the receiver (retry later)",
            Self::LinkFull => "too many bytes wait for the receiver's node (retry later)",
            Self::NoSuchActor => "there is no such actor (check the name, or look it up again)",
            Self::Stopped => "the receiver has stopped (look it up again)",
            Self::StaleIncarnation => "the receiver's node has restarted (look the actor up again)",
            Self::Unsupported => {
                "the receiver does not know the message, or the kind of entities (check both, or upgrade its node)"
            }
            Self::Decode => {
                "the message, its answer or the entity's stored data does not fit this version's types"
            }
            Self::Encode => "a value cannot be encoded, or does not read back",
            Self::Denied => "no such interface or kind is open to this caller",
            Self::Panicked => "the handler panicked (see the log of its node)",
            Self::LinkLost => "the link broke before the answer came",
            Self::TooLarge => "the message, its answer or what it stores is above a size limit",
            Self::Cancelled => "the request was dropped without an answer",
            Self::Unbound => {
                "the reference belongs to no node (in a workflow, write `flow.ask(\"step\", call).await`; in an entity, `call.send(entity)`; \
                 elsewhere, get it from `node.entities_of` or `node.system().bind`)"
            }
            Self::Quarantined => {
                "the entity or this message is set aside (see `synod status`), or the receiver's node was declared dead (restart it)"
            }
            Self::Other => "the receiver's node has a later version, and gave an unknown cause",
        }
    }

    #[doc(hidden)]
    pub const fn code(self) -> u8 {
        match self {
            Self::Unreachable => 1,
            Self::Timeout => 2,
            Self::MailboxFull => 3,
            Self::LinkFull => 4,
            Self::NoSuchActor => 5,
            Self::Stopped => 6,
            Self::StaleIncarnation => 7,
            Self::Unsupported => 8,
            Self::Decode => 9,
            Self::Encode => 10,
            Self::Denied => 11,
            Self::Panicked => 12,
            Self::LinkLost => 13,
            Self::TooLarge => 14,
            Self::Cancelled => 15,
            Self::Unbound => 16,
            Self::Quarantined => 17,
            Self::Other => 18,
        }
    }

    /// Whether the same message may fare better a moment later, or with another actor. A panic is the message's own fault, and would go through the cluster.
    #[doc(hidden)]
    pub const fn is_passing(self) -> bool {
        match self {
            Self::Unreachable
            | Self::Timeout
            | Self::MailboxFull
            | Self::LinkFull
            | Self::NoSuchActor
            | Self::Stopped
            | Self::StaleIncarnation
            | Self::LinkLost
            | Self::Cancelled
            | Self::Quarantined => true,
            Self::Unsupported
            | Self::Decode
            | Self::Encode
            | Self::Denied
            | Self::Panicked
            | Self::TooLarge
            | Self::Unbound
            | Self::Other => false,
        }
    }

    /// The cause of a peer's report.
    #[doc(hidden)]
    pub fn from_code(code: u8) -> Self {
        Self::ALL.iter().find(|(_, known, _)| *known == code).map_or(Self::Other, |(cause, ..)| *cause)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alternate_text_explains_an_error() {
        let error = AskError::unknown(Cause::Timeout);
        assert_eq!(error.to_string(), "timeout, unknown");
        assert_eq!(
            format!("{error:#}"),
            "timeout, unknown: no answer came before the deadline; the message may have taken effect"
        );
    }

    #[test]
    fn codes_name_their_cause() {
        for (position, (cause, code, text)) in Cause::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(code), position + 1);
            assert_eq!(Cause::from_code(cause.code()), cause);
            assert_eq!(cause.as_str(), text);
        }
        assert_eq!([0, 19, 255].map(Cause::from_code), [Cause::Other; 3], "of a later version");
    }
}
