//! `synod chaos`: real processes under faults, clients that write down what they saw, and the checker's verdict on it.
//!
//! The network between the nodes is a proxy of datagrams in this process: each node reaches each peer at an address of its own.

mod client;
mod cluster;
mod command;
mod conditions;
mod corruption;
mod crash;
mod fault;
mod http;
mod injection;
mod nemesis;
mod operation;
mod proxy;
mod recorder;
mod run_card;
mod schedule;
mod selection;
mod sessions;
mod small_disk;
mod workload;

pub(crate) use command::ChaosCommand;
pub(crate) use fault::Fault;
pub(crate) use http::decimal;
pub(crate) use operation::{KeyOperation, Reply};
pub(crate) use selection::{add_workloads, choose};
pub(crate) use workload::{Assessment, ChaosEntry, ChaosWorkload, VersionedReply};
