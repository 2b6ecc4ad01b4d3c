//! The items of a live read: its answers, and whether the last one is still current.

use std::sync::Arc;

use crate::features::live::answer::LiveAnswer;

/// One item of a live read without types.
#[non_exhaustive]
pub enum LiveUpdate {
    /// A new answer. The read is live.
    Answer(Arc<LiveAnswer>),
    /// The entity does not answer, so the last answer may be outdated.
    Stale,
    /// That has lasted so long that the reader should try another node.
    Unreachable,
    /// The read is live again, and its last answer is current.
    Current,
}

/// The state of a question, from best to worst.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReadFreshness {
    #[default]
    Current,
    Stale,
    Unreachable,
}

impl ReadFreshness {
    pub(super) const fn update(self) -> LiveUpdate {
        match self {
            Self::Current => LiveUpdate::Current,
            Self::Stale => LiveUpdate::Stale,
            Self::Unreachable => LiveUpdate::Unreachable,
        }
    }
}
