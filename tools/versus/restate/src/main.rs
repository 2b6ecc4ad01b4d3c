//! Runs workflows of a few steps on three nodes of Restate and on three of synod, in turns, and prints one table.

// Files of `synod bench`, so that both are measured alike.
#[path = "../../../lab/src/bench/closed_loop.rs"]
mod closed_loop;
mod cluster;
mod command;
mod connection;
#[path = "../../../lab/src/bench/latency.rs"]
mod latency;
mod process;
mod service;
#[path = "../../src/table.rs"]
mod table;
mod turns;

use std::process::ExitCode;

use clap::Parser;

use crate::command::Comparison;

type Failure = Box<dyn std::error::Error>;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match process::exec_if_child().and_then(|()| Comparison::parse().run()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("versus-restate: {failure}");
            ExitCode::FAILURE
        }
    }
}
