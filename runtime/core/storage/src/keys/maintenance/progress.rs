//! The result of one step of a maintenance task.

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// There is more to do.
    Underway,
    Done,
    /// There is no space now.
    NoSpace,
    /// The segment cannot be read whole.
    Unreadable,
}
