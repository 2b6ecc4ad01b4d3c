//! The effect of quarantine on the messages of an interface.
//!
//! After a watcher was told that a node is down, it must not see that node's actors act again. An interface may be spared: one of whose
//! actors no watcher is told.

/// What quarantine means to the messages of an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quarantine {
    /// They are refused.
    Holds,
    /// They come and go as ever.
    Spares,
}
