//! The subcommands of `synod config`.

use clap::{Args, Subcommand};

use super::document_client::DocumentClient;
use super::reads::{self, DiffDocument};
use super::writes::{DeleteDocument, PutDocument, ReleaseDocument, RollbackDocument};
use crate::client::Connection;
use crate::failure::Failure;
use crate::output::Form;

const EXAMPLES: &str = "\
Examples:
  synod config put prices prices.toml              release a file to all nodes
  synod config put prices prices.toml --share 10   or to a tenth of them first
  synod config status prices                       see which node runs which version
  synod config release prices --complete           give it to the other nodes
  synod config rollback prices                     return to the release before";

/// Stores and releases the JSON and TOML documents that programs read while they run.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ConfigCommand {
    #[command(subcommand)]
    action: ConfigAction,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum ConfigAction {
    Put(PutDocument),
    /// Prints the text of a document.
    Get {
        /// Name of the document.
        name: String,
        /// Print this version. Default: the one that is released to all nodes.
        #[arg(long, value_name = "VERSION")]
        version: Option<u64>,
    },
    /// Lists the documents that your token may read.
    List,
    /// Lists the versions of a document, with author, time and comment.
    History {
        /// Name of the document.
        name: String,
    },
    Diff(DiffDocument),
    /// Shows which node runs which version, and why a node refuses one.
    ///
    /// Exits with 2 if a node that answers does not run the version that is released to it.
    Status {
        /// Name of the document.
        name: String,
    },
    /// Prints the newest version now and after each change, until you stop it.
    Watch {
        /// Name of the document. It need not exist yet.
        name: String,
    },
    Release(ReleaseDocument),
    Rollback(RollbackDocument),
    Delete(DeleteDocument),
}

impl ConfigCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let client = &DocumentClient::new(&self.connection, form)?;
        match self.action {
            ConfigAction::Put(put) => put.run(client),
            ConfigAction::Get { name, version } => reads::get(client, &name, version),
            ConfigAction::List => reads::list(client),
            ConfigAction::History { name } => reads::history(client, &name),
            ConfigAction::Diff(diff) => diff.run(client),
            ConfigAction::Status { name } => reads::status(client, &name),
            ConfigAction::Watch { name } => reads::watch(client, &name),
            ConfigAction::Release(release) => release.run(client),
            ConfigAction::Rollback(rollback) => rollback.run(client),
            ConfigAction::Delete(delete) => delete.run(client),
        }
    }
}
