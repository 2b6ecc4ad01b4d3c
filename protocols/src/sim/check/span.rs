//! The interval in which an operation was open.

use crate::types::Timestamp;

/// When an operation was open; [`Timestamp::NEVER`] ends one whose outcome is unknown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) invoked: Timestamp,
    pub(crate) returned: Timestamp,
}
