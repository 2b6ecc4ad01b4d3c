//! The options of `backup` that need no running node, and what they do.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use clap::Args;
use synod::node::{KV, NodeConfig};
use synod::services::kv::Map;
use synod::storage::{BackupHeader, BackupReader};

use super::progress::{bar, reading};
use super::report::Report;
use super::target::Target;
use crate::cli::failure::Failure;
use crate::cli::output::{Form, note, print, print_json};

/// The file of a backup, and what to do with it.
#[derive(Args, Debug)]
pub struct BackupOptions {
    /// Backup file. It appears when it is complete, and never replaces an existing file.
    file: PathBuf,
    /// Check an existing backup, and show what it contains.
    #[arg(long)]
    check: bool,
    /// Take the backup from the directory of a stopped node with this configuration file. If all nodes are stopped, back up a
    /// majority, and keep the file with the highest term, then index.
    #[arg(long, value_name = "FILE", conflicts_with = "check")]
    config: Option<PathBuf>,
    #[arg(skip)]
    sections: Vec<&'static str>,
}

impl BackupOptions {
    /// Accepts the sections of these features in a node's file.
    #[must_use]
    pub fn skipping(self, sections: Vec<&'static str>) -> Self {
        Self { sections, ..self }
    }

    /// Checks or takes a backup, of the first map or of `group`. Without `--config`, `online` takes it.
    ///
    /// # Errors
    /// One sentence on what was refused, is damaged, or did not answer.
    pub fn run(
        self,
        form: Form,
        group: Option<&str>,
        online: impl FnOnce(&Target) -> Result<(BackupHeader, u64), Failure>,
    ) -> Result<(), Failure> {
        let (header, bytes) = if self.check {
            check(&self.file)?
        } else {
            let target = Target::new(&self.file)?;
            let taken = match &self.config {
                Some(config) => {
                    let node = NodeConfig::from_file_skipping(&self.sections, config, &[]);
                    take_resting(&node.map_err(Failure::of)?, group, &target)?
                }
                None => online(&target)?,
            };
            target.keep()?;
            taken
        };
        let report = Report::new(&self.file, header, bytes);
        match form {
            Form::People => print(report.text()),
            Form::Programs => print_json(&report),
        }
    }
}

fn take_resting(
    node: &NodeConfig,
    group: Option<&str>,
    target: &Target,
) -> Result<(BackupHeader, u64), Failure> {
    let taken = actix_rt::System::new().block_on(async {
        let service = match group {
            None => KV.to_owned(),
            // As the list has it, for nodes that do not hold the list.
            Some(name) if name.contains('/') => format!("{KV}/{name}"),
            Some(name) => {
                let known =
                    node.service_of_group(name).await.map_err(|fault| Failure::new(fault.to_string()))?;
                known.ok_or_else(|| Failure::new(format!("{} knows no group {name}", node.node)))?
            }
        };
        let taken = node.back_up(&service, Map::default(), target.part()).await;
        taken.map_err(|fault| Failure::new(fault.to_string()))
    })?;
    if taken.may_lack_the_end {
        note(format_args!(
            "synod: the log of {} was damaged, and the group has not taken the node in since: \
             the last writes that it acknowledged may be missing; prefer a backup of another node",
            node.node
        ));
    }
    Ok((taken.header, taken.length))
}

fn check(file: &Path) -> Result<(BackupHeader, u64), Failure> {
    let opened = File::open(file).map_err(|error| Failure::at(file, "read it", error))?;
    let length = opened.metadata().map_err(|error| Failure::at(file, "read it", error))?.len();
    let bar = bar(Some(length), "verifying");
    let verified =
        BackupReader::open(reading(BufReader::new(opened), &bar), file).and_then(BackupReader::verify);
    bar.finish_and_clear();
    Ok((verified.map_err(|fault| Failure::new(fault.to_string()))?, length))
}
