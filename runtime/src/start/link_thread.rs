//! The choice of the thread on which a node's links run.
//!
//! A choice and nothing else; `production` carries it out.

/// On which thread the sockets of a node are read and written, and its packets encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkThread {
    /// One of its own: nothing that the application does delays the links for more than some milliseconds. Fastest for many messages at
    /// once. A thread that asks one question after the other hears the answers itself.
    #[default]
    Own,
    /// One for the links and the drivers of protocols: a replicated write passes through half as many threads, which is most of its time
    /// while there are few. `apply` and `query` of the node's state machines run there too, and have to be quick: while one of them
    /// runs, the node hears nobody.
    WithProtocols,
    /// The one that starts the node: what is asked from there passes through no other thread on its way out. For clients; what blocks
    /// that thread blocks the links. Outside an actix system it means [`LinkThread::Own`].
    Callers,
}

impl LinkThread {
    /// Links are local tasks, which a plain tokio runtime cannot run.
    pub(super) fn for_this_thread(self) -> Self {
        if self == Self::Callers && !actix_rt::System::is_registered() { Self::Own } else { self }
    }
}
