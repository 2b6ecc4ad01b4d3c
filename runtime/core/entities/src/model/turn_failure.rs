//! Why a turn had no effect, as the host needs to know it.
//!
//! The host decides by these types alone. It makes a public [`Cause`] only for an answer, a metric or a log.

use synod_wire::error::Cause;

/// Why a message was not handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unhandled {
    /// It needs the disk: a read of a record or a row, or a merge. The work runs again afterwards, and its sender gets no error.
    Paged,
    Refused(TurnRefusal),
}

/// A failure that the sender gets as its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnRefusal {
    /// The work has hung or aborted a host, and waits for an operator.
    SetAside,
    /// An operator has given that work up.
    Skipped,
    /// A signal's step was dropped, while another step runs. A loop may enter it again, so the sender repeats the signal.
    Undecided,
    /// The entity has rows that this program would misread, lose or overlook.
    Unreadable,
    /// The host only passes the cause on.
    Error(Cause),
}

/// A turn that has failed, and what is left to undo.
pub(crate) struct Failed {
    pub(crate) why: Unhandled,
    /// Whether the entity in memory may differ from what is kept.
    pub(crate) is_torn: bool,
    /// What the host logs, because the cause does not say it.
    pub(crate) reason: Option<String>,
}

impl TurnRefusal {
    /// Its form in an answer, which is the same in all releases.
    pub(crate) const fn cause(self) -> Cause {
        match self {
            Self::SetAside => Cause::Quarantined,
            Self::Skipped | Self::Undecided => Cause::Cancelled,
            Self::Unreadable => Cause::Decode,
            Self::Error(cause) => cause,
        }
    }
}

impl Failed {
    /// The message has changed the entity in memory, and broke a limit.
    pub(crate) fn at_limit(cause: Cause, reason: String) -> Self {
        Self { why: cause.into(), is_torn: true, reason: Some(reason) }
    }

    pub(crate) fn unsupported() -> Self {
        let reason = "its kind does not receive the message: use the kind's interface, or upgrade this host";
        Self { why: Cause::Unsupported.into(), is_torn: false, reason: Some(reason.to_owned()) }
    }
}

impl From<TurnRefusal> for Unhandled {
    fn from(refusal: TurnRefusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Cause> for Unhandled {
    fn from(cause: Cause) -> Self {
        TurnRefusal::Error(cause).into()
    }
}
