//! The methods that this crate adds to the types of lower crates. Each calls a function in `start`, `backup` or `health`.
// The traits have one implementation each, so a caller sees whether a future is `Send`.
#![allow(async_fn_in_trait)]

mod node;
mod stopped_node;
mod tls_files;

pub use node::NodeOperations;
pub use stopped_node::StoppedNode;
pub use tls_files::TlsFiles;
