//! The last line and the exit code of a program.

use std::io::Write;
use std::process::ExitCode;

use clap::error::ErrorKind;

use crate::failure::Failure;
use crate::output::{note, unprinted};

/// The exit code for arguments that make no sense (`EX_USAGE`); 1 and 2 are verdicts of some commands.
const USAGE: u8 = 64;

/// Reports the result of a command, or why its arguments were not accepted.
pub fn finish(program: &str, ran: Result<Result<(), Failure>, clap::Error>) -> ExitCode {
    let done = match ran {
        Ok(done) => done,
        // Nobody is left to tell when a complaint cannot be written.
        Err(error) if error.use_stderr() => {
            let _ = error.print();
            if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
                note(format_args!("{program}: no subcommand was given"));
            }
            return ExitCode::from(USAGE);
        }
        Err(help) => {
            let printed = help.print().and_then(|()| std::io::stdout().flush());
            printed.map_err(|error| unprinted(&error))
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if !failure.is_told() {
                note(format_args!("{program}: {failure}"));
            }
            ExitCode::from(failure.code())
        }
    }
}
