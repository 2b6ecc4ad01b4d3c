//! Transient entities: actors with ids that the ring places, started by their first message and stopped when idle.
//!
//! They store nothing. A sender hashes the id onto the hosts that it can reach. So two nodes that reach different hosts may start the
//! same entity twice.

pub use synod_cluster::transient::{Relays, TransientOptions};
