//! `synod backup`: the state of a cluster, or of a stopped node, in one file that verifies itself.

mod command;
mod online;
#[cfg(test)]
mod tests;

pub(crate) use command::BackupCommand;
