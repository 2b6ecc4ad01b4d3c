//! `synod bench store`: stores beside the map, the pause when a node is killed, and the cost of many keys.

mod client;
pub(crate) mod command;
mod size;
