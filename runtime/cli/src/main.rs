//! The binary `synod`: a cluster to try, a node to run, and what operators ask of both.

mod backup;
mod bench;
mod ca;
mod cache;
mod cells;
mod chaos;
mod check;
mod client;
mod command;
mod delimited;
mod demo;
mod duration;
mod group;
mod hash;
mod kv;
mod lab;
mod member;
mod node;
mod nodes;
mod register;
mod ring_nodes;
mod scenario;
#[cfg(test)]
mod scripted;
mod shards;
mod sim;
mod snapshot;
mod status;
mod text;
mod token;

use std::process::ExitCode;

use mimalloc::MiMalloc;
use synod_app::cli::{ends, exit, failure, output, processes, recover, restore, table};

/// A node's memory is taken on one thread and given back on another, which glibc's allocator pays for with a fifth of the puts.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    exit::finish("synod", command::parse(std::env::args_os().collect()).map(command::Cli::run))
}
