//! Groups of the key-value map that come and go while the cluster runs, each with its own log, leader and members.
//!
//! Which there are is a list in the cluster's first map (`directory`): agreed and durable as everything in it. What stands there each
//! node runs, and what was taken out it removes (`controller`); nodes tell each other nothing else.

mod candidates;
mod controller;
mod directory;
mod error;
mod handle;
mod readiness;
mod running;

pub use directory::Listed;
pub use directory::{FOUNDED, is_of_group, listed_groups};
pub use error::GroupError;
pub use handle::Groups;
