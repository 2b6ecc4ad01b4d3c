//! A framework for distributed services built of actix actors, which call each other across machines with typed messages.
//!
//! State in one process dies with it, and a separate database costs a round trip for each read. synod keeps state beside the code that
//! changes it, and replicates each change by Raft. An application begins with the crate `synod-app`, which starts the node and re-exports
//! this crate.
//!
//! An *entity* is a state with an id that survives its node. Any node can call it:
//!
//! ```
//! use synod::prelude::*;
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Counter {
//!     total: u64,
//! }
//!
//! #[entity("counter")]
//! impl Counter {
//!     fn apply(&mut self, added: u64) {
//!         self.total = self.total.saturating_add(added);
//!     }
//!
//!     pub fn add(counter: &mut Live<Self>, n: u64) -> u64 {
//!         counter.persist(n); // on the disks of a majority before the answer leaves
//!         counter.total
//!     }
//! }
//!
//! async fn count_visit(node: &Node) -> Result<u64, Box<dyn std::error::Error>> {
//!     Ok(node.entities_of::<Counter>()?.get("visits").add(1).await?)
//! }
//! ```
//!
//! An *actor* keeps its state only in memory. This one runs on a node that the program starts by hand:
//!
//! ```
//! use synod::prelude::*;
//!
//! #[derive(Default)]
//! struct Tally {
//!     sum: u64,
//! }
//!
//! #[actor("tally")]
//! impl Tally {
//!     pub fn add(&mut self, amount: u64) -> u64 {
//!         self.sum += amount;
//!         self.sum
//!     }
//! }
//!
//! #[actix::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let authority = Authority::create("town", Validity::days(1))?;
//!     let node = Node::builder("town", "host").tls(Identity::brief(&authority, "host")?).start().await?;
//!     node.spawn("tally", Tally::default).await?;
//!
//!     // The same on every node of the cluster.
//!     let tally = TallyRef::from(node.lookup("tally").await?);
//!     assert_eq!(tally.add(2).await?, 2);
//!     Ok(())
//! }
//! ```
//!
//! # Modules
//!
//! | to build a service | |
//! |---|---|
//! | [`prelude`] | what most programs import |
//! | [`node`] | start, configure and stop a node |
//! | [`actor`](mod@actor) | spawn, find, call and supervise actors |
//! | [`services`] | entities, workflows, replicated state machines, the map, queues, topics, locks, registers and members |
//! | [`error`] | why a call failed, and whether it may have had an effect |
//! | [`cache`] | a cache in memory, which needs no node |
#![cfg_attr(feature = "sim", doc = "| [`sim`] | whole nodes in virtual time, with faults |")]
//!
//! | to extend synod | |
//! |---|---|
//! | [`protocols`] | Raft, Paxos and others as state machines without I/O |
//! | [`driver`] | runs protocols, also your own |
//! | [`transport`] | QUIC, TLS and certificates |
//! | [`wire`] | encoding of messages |
//! | [`env`](mod@env) | clock, network and disk of a node, which a simulation replaces |
//! | [`storage`] | the settings of a node's log |
//! | [`telemetry`] | metrics, and the context of traces |
//!
//! This crate lists the public names of the crates below it, from `synod-wire` up to `synod-entities`. It adds only what needs all of them:
//! starting a node, simulations, backups and the verdict on health.
//!
//! # Cargo features
//!
//! | feature | adds |
//! |---|---|
//! | `sim` (default) | whole nodes in virtual time, for tests. `default-features = false` leaves it out, and shortens the build. |
//! | `cron` | `Schedule::cron`, with all time zones |
//! | `chrono`, `jiff`, `rust_decimal`, `time`, `uuid` | `Wire` for the types of that crate, so that they can be parameters and answers |
//! | `bft`, `store` | the protocols of the crates `synod-bft` and `synod-store`, which turn these features on themselves |
//!
//! The manual, which comes with synod's source code, has a tutorial, the guarantees and limits, and the steps to operate a cluster.

mod api;
mod backup;
mod extensions;
mod health;
#[doc(hidden)]
pub mod internal;
pub mod prelude;
#[cfg(feature = "sim")]
pub mod sim;
mod start;

// The derives name `::synod`, here too.
extern crate self as synod;

#[doc(hidden)]
pub use actix;
pub use api::{actor, cache, driver, env, error, node, services, storage, telemetry, wire};
pub use synod_cluster::node::Node;
pub use synod_macros::{Remote, Wire, actor, entity, interface};
pub use synod_protocols as protocols;
pub use synod_transport as transport;
