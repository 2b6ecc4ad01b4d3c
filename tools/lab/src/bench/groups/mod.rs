//! `synod bench groups`: the cost of thousands of idle replicated services.

pub(crate) mod command;
pub(crate) mod counter;
pub(crate) mod local_nodes;
