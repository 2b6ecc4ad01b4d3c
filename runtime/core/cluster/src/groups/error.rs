//! The error of creating, finding or removing a group.

use synod_protocols::Outcome;

use crate::kv::KvError;

/// Why a group of the map was not made, found or removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// Something that cannot be a group's name; nothing changed.
    #[error("{0:?} is no name of a group: 1 to 63 of a-z, 0-9 and inner hyphens")]
    Name(String),
    /// No group can be founded by these nodes; nothing changed.
    #[error("{0}")]
    Founders(String),
    /// There is a group of the name that others have founded; nothing changed.
    #[error("there is a group {0} already, and other nodes have founded it")]
    Taken(String),
    /// The group is in the list, and did not answer in time. It will once most of its members run.
    #[error("the group {0} is in the list, and does not answer yet: most of its members have to run")]
    Silent(String),
    /// The group is in the list, and this node did not begin it.
    #[error("this node did not begin the group {0}, and its log says why: ask another one")]
    NotBegun(String),
    /// The list could not be read or changed.
    #[error("the list of groups: {0}")]
    List(#[from] KvError),
}

impl GroupError {
    /// Whether what was asked for may have been done, or may yet be.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Name(_) | Self::Founders(_) | Self::Taken(_) | Self::NotBegun(_) => Outcome::NotExecuted,
            Self::Silent(_) => Outcome::Unknown,
            Self::List(error) => error.outcome,
        }
    }
}
