//! The one seam between a node and the world: clock, spawner, seed, transport and disk.
//!
//! A node that gets another [`Env`] runs unmodified in simulation. Nothing else in this crate starts a thread,
//! draws chance, opens a socket or a file. Timers and deadlines also use `tokio::time`, which is virtual in simulation.

pub use synod_actors::env::{Clock, Env, Network, NetworkError, Open, Spawner, Start};
