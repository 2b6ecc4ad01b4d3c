//! Builds a distributed service as one program, with its state, its logic and its HTTP routes. [`App`] is the place to start.
//!
//! You write the entities, actors and routes. This crate adds what every node needs: a configuration file, certificates, membership
//! in a cluster, health probes, metrics, backups and a graceful shutdown.
//!
//! This whole program keeps any number of named counters. Each is an *entity*: an object with an id, whose state is replicated on
//! three nodes and survives the loss of one.
//!
//! ```
//! # mod program {
//! use synod_app::prelude::*;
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
//! async fn add(node: Data<Node>, path: Path<(String, u64)>) -> HttpResult<Json<u64>> {
//!     let (name, n) = path.into_inner();
//!     Ok(Json(node.entities_of::<Counter>()?.get(&name).add(n).await?))
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     App::new("counters").entity::<Counter>().post("/add/{name}/{n}", add).run()
//! }
//! # }
//! ```
//!
//! The program depends on `synod-app`, and on `serde` with the feature `derive`. `cargo run` starts three nodes on the ports 8000 to 8002,
//! and `curl -X POST 127.0.0.1:8000/add/visit/1` calls one of them. In production, `--config FILE` runs a single node on each machine.
//!
//! # What a program can do
//!
//! | to | use |
//! |---|---|
//! | keep state that survives a node, with transactions, indexes and workflows | [`App::entity`], [`App::shards`], [`synod::services::entities`] |
//! | keep state in memory, such as a connection or a worker | [`App::actor`], [`mod@synod::actor`] |
//! | serve HTTP | [`App::get`], [`App::post`], [`App::routes`] |
//! | serve a web page, and push changes to it | [`StaticFiles`], [`LiveEvents`] |
//! | send an actor's stream to a client | [`StreamEvents`], [`StreamDownload`] |
//! | run work on only one node, or on a schedule | [`App::singleton`], [`App::schedule`] |
//! | copy the events of entities into another database | [`App::projection`] |
//! | read settings from the node's file, or change them without a restart | [`App::settings`], [`App::config`] |
//! | deploy parts of the program as separate services | [`App::pool`], [`Microservice`] |
//! | add a reusable part with its own settings and routes | [`App::feature`], [`Feature`] |
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`prelude`] | the one import that most programs need |
//! | [`http`] | errors of HTTP handlers, and routes for operators |
//! | [`synod`] | the runtime: nodes, actors, entities and the other services |
//! | [`discovery`] | the service registry, calls with retries and circuit breakers, and live configuration |
//! | [`dashboard`] | the dashboard that each node serves at `/ui` |
//! | [`actix_web`], [`futures_util`], [`tracing`] | the versions of these crates that synod uses |
//!
//! # Cargo features
//!
//! All features are off by default.
//!
//! | feature | adds |
//! |---|---|
//! | `sim` | `App::start_simulated` and `SimClient`, which test the whole program in virtual time, with faults |
//! | `ws` | the module `sockets`: WebSockets whose messages go to actors, with channels and presence |
//! | `otlp` | the export of traces to an OpenTelemetry collector |
//! | `dns` | a DNS server for the service registry |
//! | `redis-scripts` | `EVAL` on the Redis port. It needs a C++ compiler. |
//! | `cron` | `Schedule::cron`, with all time zones |
//! | `chrono`, `jiff`, `rust_decimal`, `time`, `uuid` | `Wire` for the types of that crate, so that they can be parameters and answers |
//!
//! The manual, which comes with synod's source code, has a tutorial and describes how to operate a cluster.

mod abandoned_requests;
mod actors;
mod app;
mod backup_check;
mod backup_schedule;
mod built_in;
mod client_address;
mod command;
mod data_commands;
mod deployment;
mod development;
mod documents;
mod feature;
pub mod http;
#[doc(hidden)]
pub mod internal;
mod ip_network;
mod live;
mod long_responses;
mod methods;
mod microservice;
mod origin;
mod pool;
pub mod prelude;
mod process;
mod public_port;
mod readiness_probe;
mod request_metrics;
mod schema_check;
mod self_registration;
mod server;
mod serving_probe;
mod settings;
#[cfg(feature = "sim")]
mod sim;
#[cfg(feature = "sim")]
mod sim_client;
#[cfg(feature = "ws")]
pub mod sockets;
mod startup;
mod static_files;
mod streamed;
mod token_end;
mod trial_copy;

pub use actix_web;
pub use app::App;
pub use feature::Feature;
pub use futures_util;
pub use live::responder::LiveEvents;
pub use microservice::Microservice;
pub use process::AppError;
pub use settings::settings;
#[cfg(feature = "sim")]
pub use sim_client::{SimClient, SimResponse};
pub use static_files::{StaticFiles, single_page, static_file};
pub use streamed::{StreamDownload, StreamEvents};
pub use synod;
pub use synod_dashboard as dashboard;
pub use synod_discovery as discovery;
pub use synod_macros::embed_files;
pub use tracing;
