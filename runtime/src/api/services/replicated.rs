//! A state machine replicated with Raft, behind a handle that any node may hold, and one for clients.
//!
//! [`Replicated`] encodes a command once, finds the leader, retries what is safe to retry, and says of every failure whether the
//! command may have taken effect. Sessions (Raft dissertation §6.3) make retries take effect once; they are part of the
//! replicated state. Reads are confirmed by the leader (§6.4).

pub use synod_cluster::replicated::{
    Backup, Change, DEADLINE, Group, NoSuccessor, Overview, Proof, Remote, Replica, ReplicaCause,
    ReplicaError, Replicated, Unfit,
};
pub use synod_wire::address::idempotency_tag;
