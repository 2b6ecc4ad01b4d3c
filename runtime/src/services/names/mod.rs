//! Names of actors in the whole cluster: of one actor each, or of a group.
//!
//! A name is a row of the cluster's first map. Finding it costs one read, however many nodes there are. The row is bound to the lease of the actor's
//! node, and the node deletes it when the actor ends.

mod binding;
mod changes;
mod choice;
mod error;
mod follower;
mod handle;
mod row;
mod shared_followers;
mod workers;

#[doc(hidden)]
pub use changes::{NameChange, NameHolder};
pub use choice::Choice;
pub use error::NameError;
pub use follower::NamedActors;
pub use handle::ActorNames;
