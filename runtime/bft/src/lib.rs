//! Replicated state machines that tolerate f lying members among 3f + 1.
//!
//! Raft trusts every member, which does not suit a ledger that several organisations share. Here members sign their votes, and a
//! [`BftClient`] accepts only an answer that f + 1 members have signed. A [`Roster`] lists the keys of members and clients.
//!
//! ```
//! use synod::prelude::*;
//! use synod_bft::{Byzantine, ByzantineNode, Roster, SecretKey};
//!
//! async fn join<S: StateMachine>(node: &Node, state: S) -> Result<Byzantine<S>, Box<dyn std::error::Error>> {
//!     let member = Roster::load("roster.toml")?.with_key(SecretKey::load("acme.key")?);
//!     Ok(node.byzantine("ledger", member, state).await?)
//! }
//! ```
//!
//! The manual's page is "Replicate among members that may lie".

mod client;
mod error;
mod feature;
mod group;
mod member;
mod messages;
mod node;
mod operation;
mod service;
mod setup;

pub use client::handle::BftClient;
pub use error::{BftCause, BftError, SetupError};
pub use feature::{BftFeature, BftSettings};
pub use group::Byzantine;
pub use member::status::{Accusation, GroupStatus};
pub use node::ByzantineNode;
pub use protocol::{Lie, PublicKey};
pub use setup::key::SecretKey;
pub use setup::roster::{Participant, Roster};
pub(crate) use synod::protocols::bft as protocol;
