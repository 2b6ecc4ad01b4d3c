//! synod is a framework for distributed services built of actix actors, which call each other across machines with typed messages.
//! It also has replicated state machines, a key-value map, queues and locks, and simulates whole clusters.
//! A whole application begins with the crate `synod-app`, which starts the node and re-exports this crate.
//!
//! ```
//! use synod::prelude::*;
//!
//! #[derive(Message, Wire, Serialize, Deserialize)] // an actix message that can travel
//! #[rtype(result = "u64")]
//! #[wire(id = "counter.Add")]
//! struct Add { amount: u64 }
//!
//! interface!(Counting = "counter" { Add }); // all that a caller needs
//!
//! #[derive(Default, Remote)] // opens the actor to other nodes
//! #[remote(Counting)]
//! struct Counter { sum: u64 }
//! impl Actor for Counter { type Context = Context<Self>; }
//! impl Handler<Add> for Counter {
//!     type Result = u64;
//!     fn handle(&mut self, add: Add, _: &mut Context<Self>) -> u64 { self.sum += add.amount; self.sum }
//! }
//!
//! #[actix::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let authority = Authority::create("town", Validity::days(1))?;
//!     let node = Node::builder("town", "host").tls(Identity::brief(&authority, "host")?).start().await?;
//!     node.spawn("counter", Counter::default).await?;
//!
//!     // The same on every node of the cluster.
//!     let counter: ActorRef<Counting> = node.lookup("counter").await?;
//!     assert_eq!(counter.ask(Add { amount: 2 }).await?, 2);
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
//! | [`services`] | replicated state machines, the map, queues, topics, locks, registers and members |
//! | [`error`] | why a call failed, and whether it may have had an effect |
//! | [`cache`] | a cache in memory, which needs no node |
#![cfg_attr(feature = "sim", doc = "| [`sim`] | whole nodes in virtual time, with faults |")]
//!
//! | to extend synod | |
//! |---|---|
//! | [`protocols`] | Raft, Paxos and others as state machines without I/O |
//! | [`driver`] | runs protocols, also your own |
//! | [`cluster`] | links to other nodes, and who receives what arrives |
//! | [`transport`] | QUIC, TLS and certificates |
//! | [`storage`] | log, snapshots and backups |
//! | [`wire`] | encoding of messages |
//! | [`env`](mod@env) | clock, network and disk of a node, which a simulation replaces |
//! | [`telemetry`] | metrics |
//! | [`address`] | names and numbers of nodes and protocols |
//! | [`scope`] | context of a message while it is decoded |
//!
//! `default-features = false` leaves out the feature `sim`. Programs without simulation tests do not need it.
//!
//! # Manual
//!
//! The manual is in the folder `runtime/docs` of the repository. These links work in documentation built there.
//!
//! | page | |
//! |---|---|
//! | [guide](../../../runtime/docs/guide.md) | build an application, step by step |
//! | [guarantees](../../../runtime/docs/guarantees.md) | what each part promises, and its limits |
//! | [errors](../../../runtime/docs/errors.md) | what an error means, and what to do |
//! | [entities](../../../runtime/docs/entities.md) | many small states that survive their nodes |
//! | [attributes](../../../runtime/docs/attributes.md) | make an `impl` block remote |
//! | [testing-applications](../../../runtime/docs/testing-applications.md) | test one entity, or a cluster with faults |
//! | [registers](../../../runtime/docs/registers.md), [cache](../../../runtime/docs/cache.md) | values without a leader, values in memory |
//! | [own-protocol](../../../runtime/docs/own-protocol.md) | write and simulate a protocol |
//! | [operations](../../../runtime/docs/operations.md) | run a cluster |

// Imports go in one direction: from `wire` at the bottom over `storage` and `cluster`, `driver` and `actor`, `inbound`, `node`, `services`
// and `start` up to `sim`.
pub mod actor;
pub mod address;
pub mod cache;
pub mod cluster;
pub mod driver;
pub mod env;
pub mod error;
mod inbound;
pub mod node;
pub mod prelude;
mod retry;
pub mod scope;
pub mod services;
#[cfg(feature = "sim")]
pub mod sim;
mod start;
pub mod storage;
pub mod telemetry;
pub mod wire;

// What the derives generate names `::synod`, here too.
extern crate self as synod;

#[doc(hidden)]
pub use actix;
pub use node::Node;
pub use services::queues as delivery;
pub use services::topics;
pub use synod_macros::{Remote, Wire, actor, entity, interface};
pub use synod_protocols as protocols;
pub use synod_transport as transport;
