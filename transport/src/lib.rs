//! Carries bytes between the nodes of a cluster: mutual TLS over QUIC, lanes, frames, bulk streams.
//!
//! On one TCP connection, a snapshot delays every heartbeat behind it. A [`Link`] therefore has independent lanes and streams. It also outlasts
//! a broken connection. It does not interpret frames.
//!
//! [`contract`] is the interface. [`quic`] and [`memory`] implement it and pass one conformance suite. [`simulated`] is QUIC on a network in memory.
//! An application needs this crate only for certificates:
//!
//! ```
//! use synod_transport::{Authority, PeerName, Role, Validity};
//!
//! fn issue(folder: &std::path::Path) -> Result<(), Box<dyn std::error::Error>> {
//!     let authority = Authority::create("shop", Validity::days(3_650))?;
//!     authority.save(folder)?;
//!     let name = PeerName::new("node-1").ok_or("not a valid name")?;
//!     authority.issue(&name, Role::Member, Validity::days(365))?.save(folder)?;
//!     Ok(())
//! }
//! ```

mod backoff;
mod config;
pub mod contract;
mod crypto_provider;
mod duplicate_links;
mod error;
mod flush_thread;
mod framing;
mod host_port;
mod identity;
mod lane;
pub mod memory;
mod metrics;
pub mod parsers;
mod peer;
pub mod quic;
mod refusal;
mod resolver;
mod send;
mod session;
pub mod simulated;

pub use config::{Config, ConfigError};
pub use contract::{
    BulkReceiver, BulkSender, CloseReason, FlushThread, Link, LinkError, Receiver, Refusal, RenewError,
    Transport, TransportError, Undelivered,
};
pub use crypto_provider::crypto_provider;
pub use error::StartError;
pub use framing::decoder::Frames;
pub use framing::writer::FrameWriter;
pub use host_port::{EndpointError, check_endpoint};
pub use identity::{
    AUTHORITY_FILE, AUTHORITY_KEY_FILE, Authority, Certificate, Credential, Identity, IdentityError, Revoked,
    Subject, Validity, pem,
};
pub use lane::{Lane, ORDERED_LANES};
pub use metrics::Metrics;
pub use peer::{Address, Peer, PeerName, Role};
pub use resolver::{Lookup, Resolver};
