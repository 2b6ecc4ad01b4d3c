//! `synod bench`: how fast messages and durable writes are on this machine, measured between processes of this binary.

mod bft;
mod closed_loop;
mod command;
mod entities;
mod figure;
mod groups;
mod kv;
mod latency;
mod live;
mod messaging;
mod nodes;
mod operations;
mod registry;
mod runs;
mod storage;
mod store;
mod usage;

pub(crate) use command::BenchCommand;
