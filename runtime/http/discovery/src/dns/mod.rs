//! An authoritative DNS server for the registry, with Consul's names, such as `web.service.consul`.
//!
//! It has no tokens, resolves no other names, and transfers no zone. RFC 1035, 2308, 2782, 6891 and 7766.

mod names;
mod responder;
mod server;
mod zone;

pub use server::{DnsError, DnsServer};
