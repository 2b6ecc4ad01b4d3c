//! The callers that a replica accepts: members only, or clients too.

/// Who may ask a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// The other members of the cluster.
    Members,
    /// The cluster's clients too.
    Clients,
}
