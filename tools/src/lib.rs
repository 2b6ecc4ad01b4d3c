//! The development tools of the command `synod`: simulation, chaos, checks, experiments and benchmarks.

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
pub(crate) use synod_app::cli::{ends, failure, output, processes, table};
pub(crate) use synod_cli_core::{client, delimited, duration, text};
pub use workloads::{Workload, Workloads};
