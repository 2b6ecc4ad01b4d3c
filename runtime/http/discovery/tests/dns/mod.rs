//! The DNS server at a real node.

mod client;
mod protocol;
mod records;
