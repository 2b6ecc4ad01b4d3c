//! State machines that the voters of the cluster keep, so that a program names no nodes.
//!
//! Each is a [replicated](super::replicated) service. A row of the first map names its founders, and its leader follows later voters.

mod controller;
mod founding;
mod node;
mod undeclared;
