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
mod demo;
mod duration;
mod ends;
mod failure;
mod files;
mod group;
mod hash;
mod kv;
mod lab;
mod lines;
mod logging;
mod member;
mod node;
mod nodes;
mod output;
mod processes;
mod recover;
mod register;
mod restore;
mod scenario;
#[cfg(test)]
mod scripted;
mod shards;
mod signals;
mod sim;
mod snapshot;
mod status;
mod table;
mod text;
mod token;

use std::io::Write;
use std::process::ExitCode;

use clap::error::ErrorKind;
use mimalloc::MiMalloc;

/// A node's memory is taken on one thread and given back on another, which glibc's allocator pays for with a fifth of the puts.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The exit code for arguments that make no sense (`EX_USAGE`); 1 and 2 are verdicts of some commands.
const USAGE: u8 = 64;

fn main() -> ExitCode {
    let done = match command::parse(std::env::args_os().collect()) {
        Ok(cli) => cli.run(),
        // Nobody is left to tell when a complaint cannot be written.
        Err(error) if error.use_stderr() => {
            let _ = error.print();
            if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
                output::note("synod: no subcommand was given");
            }
            return ExitCode::from(USAGE);
        }
        Err(help) => {
            let printed = help.print().and_then(|()| std::io::stdout().flush());
            printed.map_err(|error| output::unprinted(&error))
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if !failure.is_told() {
                output::note(format_args!("synod: {failure}"));
            }
            ExitCode::from(failure.code())
        }
    }
}
