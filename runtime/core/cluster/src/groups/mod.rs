//! Groups of the key-value map that come and go while the cluster runs, each with its own log, leader and members.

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
