//! The choice of the thread on which a node's links run.
//!
//! A choice and nothing else; `production` carries it out.

/// On which thread the sockets of a node are read and written, and its packets encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkThread {
    /// One for the links and for the Raft groups of synod, such as shards and the map. A replicated write then passes through half as many
    /// threads. No code of the program runs there, except a hook for dead letters. For a node without a directory it means [`LinkThread::Own`].
    #[default]
    Shared,
    /// One for the links alone. Fastest for many messages to actors. A thread that asks one question after the other reads the answers itself.
    Own,
    /// As [`LinkThread::Shared`], with all other protocols and with the program's state machines. Their `apply` and `query` have to be quick:
    /// while one of them runs, the node receives nothing.
    WithProtocols,
    /// The one that starts the node: what is asked from there passes through no other thread on its way out. For clients; what blocks
    /// that thread blocks the links. Outside an actix system it means [`LinkThread::Own`].
    Callers,
}

impl LinkThread {
    /// Whether the links run on an arbiter that drivers share.
    pub(super) const fn has_arbiter(self) -> bool {
        matches!(self, Self::Shared | Self::WithProtocols)
    }

    /// Links are local tasks, which a plain tokio runtime cannot run.
    pub(super) fn for_this_thread(self) -> Self {
        if self == Self::Callers && !actix_rt::System::is_registered() { Self::Own } else { self }
    }
}
