//! `synod lab`: published experiments on elections, failure detection and load balancing, repeated with synod's own code.

mod balance;
mod byzantine;
mod cap;
mod capacity;
mod chart;
mod command;
mod detector;
mod election;
mod finding;
mod flp;
mod partition;
mod paxos;
mod quorum;
mod retry_storm;
mod split_vote;
mod trials;

pub(crate) use command::LabCommand;
