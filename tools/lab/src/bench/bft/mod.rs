//! `synod bench bft`: a Byzantine group beside a Raft group on the same processes.

pub(super) mod command;
pub(super) mod host;
