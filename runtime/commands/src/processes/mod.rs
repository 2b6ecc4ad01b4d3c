//! Clusters of processes on this machine: where their files and ports are, how they start and how they end.

mod child;
mod files;
mod layout;
mod ports;
mod root;

pub use child::Children;
pub use files::{client_identity, last_words, prepare, prepare_by, quic_ports};
pub use layout::quoted;
pub use layout::{CLIENT, CLUSTER, Place};
pub use ports::{choose_http, choose_quic, consecutive_http};
pub use root::Root;
