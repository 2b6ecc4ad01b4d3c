//! The development tools of the command `synod`: simulation, chaos, checks, experiments and benchmarks.
//!
//! Production needs none of them, so they have their own crate. A program adds them to its command line, and gives the matches to [`run`]:
//!
//! ```
//! fn command_line() -> clap::Command {
//!     synod_tools::add_commands(clap::Command::new("synod"))
//! }
//! ```

mod bench;
mod cache;
mod chaos;
mod check;
mod command;
mod hash;
mod lab;
mod negative_option_values;
mod scenario;
mod sim;
mod test_keys;
mod workloads;

pub use command::{add_commands, run};
pub(crate) use synod_commands::{client, delimited, duration, text};
pub(crate) use synod_commands::{failure, output, processes, stop_requests, table};
pub use workloads::{Workload, Workloads};
