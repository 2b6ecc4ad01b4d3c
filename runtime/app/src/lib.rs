//! Runs a program as a whole synod node. [`App`] is the place to start.
//!
//! Every node needs certificates, a configuration file, a way into its cluster, probes, backups and an orderly end. This crate has them,
//! so a program adds only its entities, actors and routes.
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
//! #[entity("counter", strict)]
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
//! The program depends on `synod-app`, and on `serde` with the feature `derive`. `cargo run` starts three nodes on the ports 8000 to 8002.
//! With `--config FILE` it runs one node, for production. The manual's page is `docs/guide/app.md`.

mod actors;
mod app;
mod backup_check;
mod backup_schedule;
mod built_in;
#[doc(hidden)]
pub mod cli;
mod command;
mod data_commands;
mod development;
mod documents;
mod feature;
pub mod http;
#[doc(hidden)]
pub mod live;
mod methods;
mod microservice;
mod pool;
pub mod prelude;
#[doc(hidden)]
pub mod process;
mod request_metrics;
mod schema_check;
mod self_registration;
mod server;
mod settings;
#[cfg(feature = "sim")]
mod sim;
#[cfg(feature = "sim")]
mod sim_client;
mod startup;
mod static_files;
mod token_end;
mod trial_copy;

pub use actix_web;
pub use app::App;
pub use feature::Feature;
#[doc(inline)]
pub use live::responder::LiveEvents;
pub use microservice::Microservice;
#[doc(inline)]
pub use process::AppError;
pub use settings::settings;
#[cfg(feature = "sim")]
pub use sim_client::{SimClient, SimResponse};
#[doc(hidden)]
pub use startup::is_starting;
#[doc(hidden)]
pub use static_files::FileResponse;
pub use static_files::{StaticFiles, single_page, static_file};
pub use synod;
pub use synod_dashboard as dashboard;
pub use synod_discovery as discovery;
pub use synod_macros::embed_files;
pub use tracing;
