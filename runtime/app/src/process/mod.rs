//! The process of one node: its file, log, signals and listeners. `synod node` uses it. Not a supported API.

mod file_limit;
mod guest;
mod identity_reload;
mod listeners;
mod log_queue;
mod logging;
mod node_plan;
mod options;
mod removal;
mod restart;
mod run;
mod trace_export;
mod without_node;

pub use guest::AppError;
pub(crate) use guest::STACK_BYTES;
pub use options::NodeOptions;
pub use run::{run_node, sections};
pub use without_node::run_without_node;
