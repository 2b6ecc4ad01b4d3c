//! `synod bench messaging`: tells, asks and topics, between processes and inside one.

pub(crate) mod command;
pub(crate) mod echo;
pub(crate) mod local;
pub(crate) mod messages;
pub(crate) mod remote;
pub(crate) mod topic;
