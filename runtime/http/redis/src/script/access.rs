//! The access of a script to keys.

/// Whether a script may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// `EVAL_RO` and `EVALSHA_RO`.
    ReadOnly,
    /// `EVAL` and `EVALSHA`.
    ReadWrite,
}
