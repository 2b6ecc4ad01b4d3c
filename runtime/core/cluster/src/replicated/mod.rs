//! A state machine replicated with Raft, behind a handle that any node may hold, and one for clients.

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

pub use audience::Audience;
pub use backup::Backup;
pub(crate) use backup::CATCH_UP_TIMEOUT;
pub use caller::Caller as Remote;
pub use error::{ReplicaCause, ReplicaError};
pub use handle::Start;
pub use handle::{DEADLINE, Replicated};
pub use hosting::backup_parts::{
    is_stop_at_command, machine_of_part, part_of_service, service_of_part, split_variant,
};
pub use hosting::catch_up::{CatchUp, QUORUM_GRACE};
pub(crate) use hosting::founding_records::{FoundingRecords, founding_label, founding_schema_keys};
pub use hosting::replicas::Replicas;
pub(crate) use hosting::vote_repair::{Vacancies, VoteDemand, is_map};
pub use local::application::Application;
pub use local::host::{ReplicaHost, read_sessions, write_no_sessions};
pub(crate) use local::log_pins::PinnedPlace;
pub use local::replica::Replica;
pub use local::shared::SharedReplica;
pub use membership::change::Change;
pub use membership::group::Group;
pub use membership::names::Names;
pub use membership::names::{SHARD_GROUPS, VOTER_MACHINES, member_names};
pub use membership::no_successor::NoSuccessor;
pub use membership::unfit::Unfit;
pub(crate) use node::founding_of;
pub use overview::Overview;
pub use payload::{body as command_in, pack, reply_in};
pub use program_checks::ProgramChecks;
pub(crate) use program_checks::{AdmissionResult, Suspension};
pub use proof::Proof;
pub use replay::{OpenReplay, StateReplay, replay_entries};
pub use request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};
pub use routing::actor_forwarder::{ActorForwarder, ReplicaApi};
pub use routing::forward::{Forward, LeaderAnswer};
pub use summary::{ReplicaProgress, ReplicaSummary};
pub use watched::Watched;
