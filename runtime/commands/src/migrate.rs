//! `synod migrate`: lets this release open the directory of a release before the last one.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use synod::node::{Migration, NodeConfig, StoppedNode};

use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// Lets a node start on its directory from a release before 0.4.0, or from an upgrade to 0.4.0 that was never finished.
///
/// Stop all nodes of the cluster, and copy their directories, because only the copies let you go back. Run this for each node,
/// and then start them. It converts no data, and repeating it is safe.
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  synod migrate --config node-1.toml --all-stopped")]
pub struct MigrateCommand {
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Confirm that no node of the cluster runs. A node of an earlier release could not read what a migrated one writes.
    #[arg(long, required = true)]
    all_stopped: bool,
}

impl MigrateCommand {
    /// Runs the command. It accepts these `sections` of features in the node's file.
    ///
    /// # Errors
    /// One sentence on why nothing was changed.
    pub fn run(self, sections: &[&'static str], form: Form) -> Result<(), Failure> {
        let node = NodeConfig::from_file_skipping(sections, &self.config, &[]).map_err(Failure::of)?;
        let (result, text) = match node.migrate_all_stopped().map_err(Failure::of)? {
            Migration::Migrated => (
                "migrated",
                "is migrated. Start the nodes once all are migrated, and then run `synod upgrade finish`",
            ),
            Migration::Current => ("current", "needs no migration"),
            Migration::NoData => ("no_data", "has no data of a node, so there is nothing to migrate"),
        };
        let directory = node.directory.display().to_string();
        match form {
            Form::People => print(format!("The directory {directory} {text}.\n")),
            Form::Programs => print_json(&json!({ "directory": directory, "result": result })),
        }
    }
}
