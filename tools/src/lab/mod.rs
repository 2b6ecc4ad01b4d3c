//! `synod lab`: published experiments on elections and failure detection, repeated with this very machine, beside the published numbers.

mod chart;
mod command;
mod detector;
mod election;
mod finding;
mod partition;
mod paxos;
mod split_vote;
mod trials;

pub(crate) use command::LabCommand;
