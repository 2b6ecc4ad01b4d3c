//! The integration tests of the transport, in one binary. A new file in this folder needs a line here.

mod conformance;
mod faults;
mod quic;
mod simulated;

// What the tests share.
mod dialling;
mod members;
mod recorder;
mod stranger;
