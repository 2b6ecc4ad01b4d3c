//! Finds and calls services by name: the [`registry`], [`calls`] under a policy, and the configuration centre in [`config`].
//!
//! Instances come, go and fail, so a fixed list of addresses is soon wrong. Every node mirrors the registry. A call therefore chooses an
//! instance without a round trip, also while the cluster has no majority. An `App` has this crate as `synod_app::discovery`.
//!
//! ```
//! use synod_discovery::calls::{CallTarget, Failure, Policy, ServiceClient};
//! use tokio::net::TcpStream;
//!
//! async fn connect(node: &synod::Node) -> Result<TcpStream, Box<dyn std::error::Error>> {
//!     let attempt = async |to: CallTarget| {
//!         // Nothing was sent, so the client may try another instance.
//!         TcpStream::connect((to.address(), to.port())).await.map_err(Failure::not_executed)
//!     };
//!     Ok(ServiceClient::new(node, "stock", Policy::default())?.call(attempt).await?)
//! }
//! ```

pub mod calls;
pub mod config;
pub mod consul;
#[cfg(feature = "dns")]
pub mod dns;
#[doc(hidden)]
pub mod internal;
mod outbound;
pub mod registry;
pub mod routes;
