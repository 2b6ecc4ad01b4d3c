//! Names of actors in the whole cluster: of one actor each, or of a group.

mod binding;
mod changes;
mod choice;
mod error;
mod follower;
mod handle;
mod row;
mod shared_followers;
mod workers;

pub use changes::{NameChange, NameHolder};
pub use choice::Choice;
pub use error::NameError;
pub use follower::NamedActors;
pub use handle::ActorNames;
