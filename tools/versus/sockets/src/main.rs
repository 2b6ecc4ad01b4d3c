//! Drives the WebSockets of synod, Socket.IO and bare actix-ws with one client, in turns, and prints one table.

mod cases;
mod client;
mod command;
mod node;
mod servers;
#[path = "../../src/table.rs"]
mod table;

use std::process::ExitCode;

use clap::Parser;

use crate::command::Comparison;

type Failure = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    // The comparison starts this program again for each node of synod.
    if std::env::args_os().nth(1).is_some_and(|first| first == "--config") {
        return node::app().run();
    }
    match Comparison::parse().run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("versus-sockets: {failure}");
            ExitCode::FAILURE
        }
    }
}
