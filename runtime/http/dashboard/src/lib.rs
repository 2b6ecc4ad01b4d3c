//! The dashboard at `/ui` of every node, and the topology of the cluster's network.
//!
//! An operator needs an overview most when the cluster fails. So the dashboard needs no majority and no other server, and writes nothing.
//!
//! Every `App` has it. Another program calls [`start()`] on each member, and adds [`routes`] to its HTTP API:
//!
//! ```
//! use synod::prelude::*;
//! use synod_http::Route;
//!
//! async fn add_dashboard(node: &Node, routes: &mut Vec<Route>) -> Result<(), ServiceError> {
//!     routes.extend(synod_dashboard::routes());
//!     synod_dashboard::start(node).await
//! }
//! ```

mod files;
#[doc(hidden)]
pub mod internal;
mod pages;
mod recording;
mod reports;
mod start;
mod top;
pub mod topology;

pub use start::{routes, start};
