//! Runs the programs of the releases. If one fails, repair the crates, not the program.

mod guide;
mod manual;
mod readme;
mod register;
mod replica;
mod rolling;
mod samples;
