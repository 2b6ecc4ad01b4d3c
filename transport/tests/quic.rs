//! Tests that apply only to QUIC: admission of peers, and hostile peers.

mod bulk;
mod exchanges;
mod hostile;
mod identities;
mod renewal;
