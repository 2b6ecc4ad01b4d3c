//! `synod sidecar`: the gateway's server and client beside one program, in a process that is no member of the cluster.

mod control;
mod inbound;
mod metrics;
mod nodes;
pub(crate) mod options;
mod outbound;
pub(crate) mod process;
mod saved;
mod state;
