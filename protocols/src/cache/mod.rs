//! Eviction policies for caches, as values behind one trait: bounded by weight, constant time for each access, no keys and no clock.
//!
//! Each entry takes 24 bytes, and up to twice as much while the vector that holds them has room for more. W-TinyLFU adds 8 to 16 bytes for
//! frequencies, S3-FIFO 12 to 24 for the keys that it evicted last.

mod adaptive;
mod eviction;
mod fifo;
mod ghosts;
mod lru;
mod mini_simulations;
mod nodes;
mod policy;
mod s3_fifo;
mod sieve;
mod sketch;
mod tiny_lfu;

pub use eviction::{Eviction, UnknownEviction};
pub use nodes::{EntryId, Evicted};
pub use policy::{DeferredHits, Policy, Reporting, Setting};
