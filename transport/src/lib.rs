//! Carries bytes between the nodes of a cluster: mutual TLS over QUIC, lanes, frames, bulk streams.
//!
//! Knows nothing of actors and protocols: what a frame means is its receiver's business. [`contract`] is what users see;
//! `quic` and `memory` are its two implementations, held to one conformance suite; `simulated` is QUIC on a network in memory.

mod backoff;
mod config;
pub mod contract;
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

// Names of earlier releases.
#[doc(hidden)]
pub use flush_thread::FlushThread as Hand;
#[doc(hidden)]
pub use parsers as entrances;
