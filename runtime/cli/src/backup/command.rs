//! The options of `synod backup`, and the action that they select.

use clap::Args;
use synod_app::cli::backup::{BackupOptions, Target};

use super::online;
use crate::client::{Connection, GroupOption};
use crate::failure::Failure;
use crate::output::Form;

/// Saves a map to a file, or checks such a file.
///
/// The cluster serves requests meanwhile. The backup contains every write that was acknowledged before it began. If a node
/// fails, the command asks the next one in --addr for a whole backup.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  synod backup shop.backup
  synod backup shop.backup --check")]
pub(crate) struct BackupCommand {
    #[command(flatten)]
    options: BackupOptions,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    map: GroupOption,
}

impl BackupCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, is damaged, or did not answer.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let online = |target: &Target| online::take(&self.connection.of(&self.map), target);
        self.options.run(form, self.map.group.as_deref(), online)
    }
}
