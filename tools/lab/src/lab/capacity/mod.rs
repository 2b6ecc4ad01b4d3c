//! `synod lab capacity`: estimates the writes a second, latency, memory and size of a cluster from a model.

mod advice;
mod command;
mod constants;
mod extrapolation;
mod inputs;
mod model;
#[cfg(test)]
mod tests;

pub(super) use command::CapacityCommand;
