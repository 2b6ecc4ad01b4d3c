//! `synod kv`: the replicated map from the command line, over the HTTP of whichever node answers.

mod command;
mod delete;
mod get;
mod import;
mod lease;
mod pool;
mod put;
mod range;
mod rows;
mod txn;
mod verify;
mod watch;

mod idempotency;
mod options;
#[cfg(test)]
mod tests;

pub(crate) use command::KvCommand;
pub(crate) use options::encoded;
