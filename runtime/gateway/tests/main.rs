//! The integration tests of the gateway, in one binary. A new file in this folder needs a line here.

mod node;
mod owners;
mod redis;
