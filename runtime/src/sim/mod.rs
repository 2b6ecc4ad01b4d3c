//! Runs whole nodes, unmodified, on one thread in virtual time: same seed, same run.
//!
//! The faults are data of `synod_protocols::sim`; here they strike real actors, links and logs. Links are those of the transport in
//! memory or QUIC's own ([`Medium`]).

mod clock;
mod cluster;
mod disk_speed;
mod group_states;
mod network;
mod network_faults;
mod noise;
mod outcome;
mod process;
mod recovery;
mod seeds;
mod simulation;
mod skip;
mod spawner;
pub mod study;
mod trace;
mod wake_delay;

pub use cluster::{Boot, SimCluster};
pub use disk_speed::DiskSpeed;
#[doc(hidden)]
pub use group_states::{GroupState, group_states};
pub use network::Medium;
pub use network_faults::Datagrams;
#[doc(hidden)]
pub use noise::{gossip, noise, unreachable_term};
pub use outcome::Outcome;
pub use process::spend;
#[doc(hidden)]
pub use recovery::{recover, restore};
pub use seeds::{for_each_seed, seeds};
pub use simulation::{Simulation, simulate, simulate_on};
#[doc(hidden)]
pub use synod_actors::links::LinkHolder;
pub use trace::{Roll, Trace};
