//! The methods that entities add to the types of lower crates. Each calls a function in the folder of its feature.
// The traits have one implementation each, so a caller sees whether a future is `Send`.
#![allow(async_fn_in_trait)]

mod cluster;
mod invocation;
mod node;
mod reference;

pub use cluster::ClusterEntities;
pub use invocation::EntityCall;
pub use node::NodeEntities;
pub use reference::EntityWorkflows;
