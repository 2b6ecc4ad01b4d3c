//! The error of a call under a limit.

/// A call that has not begun.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LimitError {
    /// The call got no permit in the time that it could wait.
    #[error("the limit {0} has no room for this call now: try again later")]
    Busy(&'static str),
    /// The node has shut down.
    #[error("the node has shut down")]
    Stopped,
    /// The node was started without a cluster.
    #[error("the limit {0} needs a cluster: call Cluster::found or Cluster::join")]
    NoCluster(&'static str),
    /// The program has used this name with other numbers.
    #[error("two limits are called {0}, and their numbers differ: declare the limit once, as a constant")]
    Conflict(&'static str),
}
