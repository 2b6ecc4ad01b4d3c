//! The configuration centre: versioned JSON and TOML documents in the first map, which programs read as typed values that change live.
//!
//! [`ConfigCentre`] writes and reads documents on any member. [`LiveConfig`] is the value that a program uses.
//! The manual's page "Change settings live" shows its use.
//!
//! ```no_run
//! use synod::prelude::*;
//! use synod_discovery::config::{ConfigCentre, Document, DocumentFormat, WriteOptions};
//!
//! #[derive(Default, Deserialize)]
//! struct Prices { discount: u8 }
//!
//! async fn run(node: Node) -> Result<(), Box<dyn std::error::Error>> {
//!     let centre = ConfigCentre::start(&node).await?;
//!     let mut prices = centre.subscribe::<Prices>("prices").await?;
//!
//!     let sale = Document::new(DocumentFormat::Toml, "discount = 10")?;
//!     centre.put("prices", sale, WriteOptions::new().comment("sale")).await?;
//!     while let Some(prices) = prices.changed().await {
//!         println!("{} % off", prices.discount);
//!     }
//!     Ok(())
//! }
//! ```

mod centre;
mod document;
mod encoding;
mod error;
mod live;
mod mirror;
mod reader;
mod reports;
mod routes;
mod rule;
mod saved;
mod state;
mod status;
mod store;
mod writes;

pub use centre::ConfigCentre;
pub use document::{DOCUMENT_BYTES_MAX, Document, DocumentFormat};
pub use error::DocumentError;
pub use live::LiveConfig;
pub use routes::routes;
pub use rule::ReleaseRule;
pub use state::{DocumentState, DocumentVersion, PartialRelease, VersionInfo};
pub use status::{DocumentStatus, ReaderState, ReaderStatus};
pub use writes::{WriteOptions, WriteReceipt};
