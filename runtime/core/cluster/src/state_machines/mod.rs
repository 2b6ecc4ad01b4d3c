//! State machines that the voters of the cluster keep, so that a program names no nodes.
//!
//! Each is a [replicated](super::replicated) service. A row of the first map names its founders, and its leader follows later voters.
//! Three more rows have its schemas, their facts and its initial state, with which each node compares its program before it starts its replica.
//! The state machines of `Node::replicated` have only the schemas and their facts.

mod accepted_updates;
mod admission;
pub mod backup;
mod chosen_nodes;
mod controller;
mod founding;
mod guarded_forward;
pub mod initial_state;
mod node;
mod schema_row;
pub mod types;
mod undeclared;

pub use founding::MACHINE_KEYS;
pub use initial_state::INITIAL_STATE_KEYS;
