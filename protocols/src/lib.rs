//! Distributed protocols as values without I/O, and the simulator that drives them.
//!
//! A fault that depends on timing is hard to repeat. So nothing here reads a clock, opens a socket or a file, starts a thread or draws
//! unseeded randomness. A [`Protocol`] gets inputs and returns effects. The simulator in `sim` carries them out in tests, and the driver of the
//! crate `synod` does in production.
//!
//! ```
//! use synod_protocols::{Input, Outbox, Protocol};
//!
//! /// Skips to a machine's next timer. The outbox gets its messages and writes.
//! fn fire_timer<P: Protocol>(machine: &mut P, outbox: &mut Outbox<P>) {
//!     if let Some(deadline) = machine.next_deadline() {
//!         machine.handle(deadline, Input::Timeout, outbox);
//!     }
//! }
//! ```
//!
//! No protocol imports another one. Shared code has its own module, such as [`quorum`]. The manual's page "Write a protocol" shows a whole protocol.
//!
//! `default-features = false` leaves out the feature `sim`: the simulator, the checkers and the experiments.

pub mod balance;
#[cfg(feature = "bft")]
pub mod bft;
pub mod cache;
pub mod coherence;
pub mod delivery;
pub mod detector;
mod exact_growth;
pub mod interpreter;
pub mod liveness;
pub mod log;
pub mod membership;
pub mod paxos;
pub mod prng;
pub mod protocol;
pub mod quorum;
pub mod raft;
#[doc(hidden)]
pub mod repair;
pub mod resilience;
mod ring;
pub mod session;
pub mod shard;
#[cfg(feature = "sim")]
pub mod sim;
#[doc(hidden)]
pub mod small_code;
#[cfg(feature = "store")]
pub mod store;
pub mod timer;
pub mod types;
pub mod vec_map;

pub use protocol::{Effect, Input, KeyWork, LogWork, Outbox, Place, Placed, Protocol, Records, Recovered};
pub use types::{
    ClientId, Incarnation, LogIndex, LogTime, NodeId, Outcome, RequestId, SessionId, StoreId, Term,
    Timestamp, Token, WriteId,
};
