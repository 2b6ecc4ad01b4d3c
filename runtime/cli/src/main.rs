//! The binary `synod`: a cluster to try, a node to run, and what operators ask of both.

mod actors;
mod backup;
mod bft;
mod ca;
#[cfg(test)]
mod captured_output;
mod client;
mod command;
mod config;
mod demo;
mod entities;
mod entity_history;
mod erasure;
#[cfg(test)]
mod fake_node;
mod find;
mod group;
mod jobs;
mod kv;
mod leader_drain;
mod machine;
mod member;
mod mesh;
mod node;
mod nodes;
mod pools;
mod proxy;
mod recovery;
mod register;
mod repair;
mod service;
mod set_aside;
mod shards;
mod snapshot;
mod status;
mod store;
mod token;
mod tools;
mod top;
mod topology;
mod transactions;
mod unique_values;
mod upgrade;
mod verdict;
mod workflows;
mod writes;

use std::process::ExitCode;

#[cfg(test)]
use captured_output as output;
use mimalloc::MiMalloc;
#[cfg(not(test))]
use synod_commands::output;
use synod_commands::{delimited, duration, exit, failure, processes, restore, stop_requests, table, text};

/// A node's memory is taken on one thread and given back on another, which glibc's allocator pays for with a fifth of the puts.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    exit::finish("synod", command::parse(std::env::args_os().collect()).map(command::Cli::run))
}
