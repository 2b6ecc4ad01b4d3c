//! The choice of the thread that flushes a lane.

/// Which thread sends what stayed in a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushThread {
    /// The links' own.
    Links,
    /// This one, if it is little: that takes some microseconds of it, and saves as many until the peer has it.
    Own,
    /// The same, which waits for the answer and for nothing else: after some such exchanges the answers come to it without passing through another
    /// thread. Only within a tokio runtime that watches sockets.
    Alone,
}
