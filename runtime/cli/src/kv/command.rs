//! The subcommands of `synod kv`.

use clap::{Args, Subcommand};

use super::{delete, get, import, lease, put, range, txn, verify, watch};
use crate::client::{Connection, GroupOption};
use crate::failure::Failure;
use crate::output::Form;

/// Reads and writes the keys of the cluster's map, or of a group's map.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  synod kv put greeting hello
  synod kv get greeting
  synod kv range orders/ --limit 10
  synod kv --group orders watch")]
pub(crate) struct KvCommand {
    #[command(subcommand)]
    action: KvAction,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    map: GroupOption,
}

#[derive(Subcommand, Debug)]
enum KvAction {
    Put(put::Put),
    Get(get::Get),
    Delete(delete::Delete),
    Range(range::Range),
    Txn(txn::Txn),
    Watch(watch::Watch),
    Lease(lease::Lease),
    Import(import::Import),
    Verify(verify::Verify),
}

impl KvCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let connection = self.connection.of(&self.map);
        match self.action {
            KvAction::Put(put) => put.run(&connection, form),
            KvAction::Get(get) => get.run(&connection, form),
            KvAction::Delete(delete) => delete.run(&connection, form),
            KvAction::Txn(txn) => txn.run(&connection, form),
            KvAction::Range(range) => range.run(&connection, form),
            KvAction::Watch(watch) => watch.run(&connection, form),
            KvAction::Lease(lease) => lease.run(&connection, form),
            KvAction::Import(import) => import.run(&connection, form),
            KvAction::Verify(verify) => verify.run(&connection, form),
        }
    }
}
