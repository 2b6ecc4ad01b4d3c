//! Replication that tolerates f lying members among 3f + 1: Simplex with a stable leader.
//!
//! The README beside this module's source has the rules, and why they are safe and live. Chan and Pass, "Simplex Consensus" (2023).

mod agreement;
mod block;
mod chain;
mod checkpoint;
mod clients;
mod command;
mod committee;
mod config;
mod evidence;
mod execution;
mod faulty;
mod machine;
mod message;
mod pool;
mod proposals;
mod record;
mod recovery;
mod repair;
mod request;
mod sessions;
mod signatures;
#[cfg(feature = "sim")]
pub mod simulation;
mod snapshots;
mod state;
mod tally;
mod throttle;
mod vote;

pub use block::{BlockId, BlockSlot, RequestBlock};
pub use checkpoint::{CertifiedCheckpoint, Checkpoint};
pub use command::{AppWork, BftCommand, BftEvent, BftRefusal, BftReply, BftStatus};
pub use committee::{Committee, CommitteeError, CommitteeMember};
pub use config::{Config, Genesis};
pub use evidence::Evidence;
pub use faulty::{Faulty, Lie};
pub use message::{BlockProposal, MemberProgress, Message};
pub use record::{BftRecord, Promises};
pub use request::{RequestVerdict, SignedReply, SignedRequest};
pub use signatures::{Hash256, PublicKey, Signature, Signatures};
pub use state::Bft;
pub use vote::{Certificate, SignedVote, Statement};
