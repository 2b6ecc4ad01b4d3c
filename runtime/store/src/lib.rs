//! Replicated stores of a synod cluster with a choice of consistency: strong, quorum, causal and eventual.
//!
//! Consensus stops on the smaller side of a partition. A weaker [`Level`] can go on there. The price is that a read may return several
//! concurrent values, which the program merges:
//!
//! ```
//! use synod_app::prelude::*;
//! use synod_store::{NodeStores, Stores};
//!
//! fn app() -> App {
//!     App::new("shop").feature::<Stores>()
//! }
//!
//! async fn add_tea(node: &Node) -> Result<(), Box<dyn std::error::Error>> {
//!     let carts = node.store::<Vec<String>>("carts")?;
//!     let cart = carts.read("ada").await?;
//!     let mut items = cart.values.concat();
//!     items.push("tea".to_owned());
//!     // The context names the values that this write replaces.
//!     carts.write("ada", &items).context(&cart.context).await?;
//!     Ok(())
//! }
//! ```
//!
//! Create the store first, with [`Stores::create`] or `synod store create`. The manual's page is "Use a store".

mod backup;
mod catalogue;
mod context;
mod definition;
mod error;
mod feature;
mod handle;
mod health;
mod hosting;
mod report;
mod ring;
mod routes;
mod service;

pub use context::{StoreContext, Versioned};
pub use definition::{Conflicts, Level, StoreDefinition};
pub use error::{StoreCause, StoreError};
pub use feature::StoresSettings;
pub use handle::{NodeStores, Store, StoreRead, StoreWrite, Synced};
pub use report::{NodeReport, NodeState, StoreReport, StoreState};
pub use routes::routes;
pub use service::Stores;
pub(crate) use synod::protocols::store as protocol;
pub use synod::protocols::store::crdt;
