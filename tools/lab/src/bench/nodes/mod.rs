//! `synod bench nodes`: what a large cluster costs, in simulation.

mod cluster;
pub(crate) mod command;
