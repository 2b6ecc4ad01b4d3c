//! A state machine replicated with Raft, behind a handle that any node may hold, and one for clients.
//!
//! [`Replicated`] encodes a command once, finds the leader, retries what is safe to retry, and says of every failure whether the
//! command may have taken effect. Sessions (Raft dissertation §6.3) make retries take effect once; they are part of the
//! replicated state. Reads are confirmed by the leader (§6.4).

mod audience;
mod backup;
mod caller;
mod client_state;
mod control_entry;
mod digests;
mod error;
mod handle;
mod hosting;
mod interner;
mod leader_status;
mod local;
mod membership;
mod node;
mod overview;
mod payload;
mod program_checks;
mod proof;
mod replay;
mod request;
mod routing;
mod session_pool;
mod state_encoding;
mod summary;
#[cfg(test)]
mod tests;
mod watched;

pub use crate::address::idempotency_tag;
#[doc(hidden)]
pub use audience::Audience;
pub use backup::Backup;
pub(crate) use backup::CATCH_UP_TIMEOUT;
pub use caller::Caller as Remote;
pub use error::{ReplicaCause, ReplicaError};
#[doc(hidden)]
pub use handle::Start;
pub use handle::{DEADLINE, Replicated};
pub(crate) use hosting::backup_parts::{
    is_stop_at_command, machine_of_part, part_of_service, service_of_part, split_variant,
};
pub(crate) use hosting::catch_up::{CatchUp, QUORUM_GRACE};
pub(crate) use hosting::founding_records::{FoundingRecords, founding_label, founding_schema_keys};
pub(crate) use hosting::replicas::Replicas;
pub(crate) use hosting::vote_repair::{Vacancies, VoteDemand, is_map};
#[doc(hidden)]
pub use local::application::Application;
pub(crate) use local::host::{ReplicaHost, read_sessions, write_no_sessions};
pub(crate) use local::log_pins::PinnedPlace;
pub use local::replica::Replica;
pub(crate) use local::shared::SharedReplica;
pub use membership::change::Change;
pub use membership::group::Group;
#[doc(hidden)]
pub use membership::names::Names;
pub(crate) use membership::names::{SHARD_GROUPS, VOTER_MACHINES, member_names};
pub use membership::no_successor::NoSuccessor;
pub use membership::unfit::Unfit;
pub(crate) use node::founding_of;
pub use overview::Overview;
pub(crate) use payload::{body as command_in, pack, reply_in};
pub(crate) use program_checks::{AdmissionResult, ProgramChecks, Suspension};
pub use proof::Proof;
pub(crate) use replay::{OpenReplay, StateReplay, replay_entries};
#[doc(hidden)]
pub use request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};
#[doc(hidden)]
pub use routing::actor_forwarder::{ActorForwarder, ReplicaApi};
#[doc(hidden)]
pub use routing::forward::{Forward, LeaderAnswer};
#[doc(hidden)]
pub use summary::{ReplicaProgress, ReplicaSummary};
pub(crate) use watched::Watched;
