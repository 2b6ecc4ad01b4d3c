//! Runs the programs of the releases. If one fails, repair the crates, not the program.

mod guide;
mod manual;
mod readme;
mod register;
mod replica;
mod rolling;
mod samples;

use std::process::Command;

fn released(program: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_released"));
    command.env("RELEASED_PROGRAM", program);
    command
}
