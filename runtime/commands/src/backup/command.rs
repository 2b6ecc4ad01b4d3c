//! The options of `backup`, and the action that they select.

use std::path::{Path, PathBuf};

use clap::Args;
use synod::internal::ProgramMachines;
use synod::internal::cluster::node::KV;
use synod::node::{NodeConfig, StoppedNode};
use synod::services::kv::Map;

use super::coverage::print_coverage;
use super::description::{Description, STANDARD_STREAM, verify, verify_input};
use super::destination::Destination;
use super::listing::print_list;
use super::location::BackupLocation;
use super::point::PointReader;
use super::report::{report, warn_of_gaps};
use super::restore_time::RestoreTime;
use super::stored::StoredBackup;
use super::{cluster, online};
use crate::connection::{Connection, GroupOption};
use crate::failure::Failure;
use crate::output::{Form, note, print};

/// An option that requires --at names these too, because clap drops a requirement that conflicts with a given option.
const NOT_WITH_AT: [&str; 5] = ["all", "map", "check", "list", "group"];

/// Saves the whole cluster to a file, checks or lists such files, or makes one from a continuous backup.
///
/// The backup has the maps, registers, entities and replicated services, with every write that was acknowledged before it began.
/// The cluster serves requests meanwhile. If a node fails, the command begins again at the next one in --addr.
///
/// If the backup is incomplete or in doubt, the command keeps the file and exits with 1.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  synod backup shop.backup
  synod backup shop.backup --check
  synod backup s3://backups/shop --list
  synod backup s3://backups/shop --at 2026-12-24T18:00:00Z before.backup

A bucket needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.")]
pub struct BackupCommand {
    /// Backup file, or `s3://BUCKET/NAME`. It appears when it is complete, and never replaces an existing file. `-` is standard
    /// output, or with --check standard input.
    file: PathBuf,
    /// With --at, the backup to write: a file, `s3://BUCKET/NAME` or `-`.
    #[arg(requires = "at", conflicts_with_all = NOT_WITH_AT)]
    output: Option<PathBuf>,
    /// Save the whole cluster. This is the default.
    #[arg(long)]
    all: bool,
    /// Save only the first map, without entities, registers or other services. --group saves only that group's map.
    #[arg(long)]
    map: bool,
    /// Leave this part out, such as service/stock. Repeat this option for each part. With `damaged`, it saves all
    /// that shards can read, and lists the rest. With --at, the part stays as old as the last full backup. With --check,
    /// the backup may lack it.
    #[arg(long, value_name = "PART")]
    skip: Vec<String>,
    /// Check an existing backup, and show what it contains. A backup of one map passes only with --map or --group.
    #[arg(long)]
    check: bool,
    /// List the backups in FILE, which is a directory or `s3://BUCKET/PREFIX`, from the oldest on, and the times that a
    /// continuous backup covers. --config then only gives the settings of the bucket.
    #[arg(long, conflicts_with_all = ["all", "map", "skip", "check"])]
    list: bool,
    /// Write to OUTPUT the last point up to this time of the continuous backup in FILE, which is a directory or
    /// `s3://BUCKET/PREFIX`. TIME is `latest`, a time with its zone, or an age such as '10m ago'. It needs room in TMPDIR.
    #[arg(long, value_name = "TIME", value_parser = RestoreTime::parse, requires = "output")]
    #[arg(conflicts_with_all = NOT_WITH_AT)]
    at: Option<RestoreTime>,
    /// With --at, take the points of the cluster with this identity, if several clusters have saved to FILE. --list shows them.
    #[arg(long, value_name = "ID", requires = "at", conflicts_with_all = NOT_WITH_AT)]
    identity: Option<String>,
    /// Succeed although the backup is incomplete or in doubt. With --at, go on although some parts stay as old as the last
    /// full backup, or a later file with erasures is damaged.
    #[arg(long, conflicts_with_all = ["map", "list", "group"])]
    accept_loss: bool,
    /// With --map or --group, read the directory of the stopped node with this configuration file. If all nodes are stopped,
    /// back up a majority, and keep the file with the highest term, then index.
    #[arg(long, value_name = "FILE", conflicts_with = "check")]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    group: GroupOption,
    #[arg(skip)]
    sections: Vec<&'static str>,
}

impl BackupCommand {
    /// Accepts the sections of these features in a node's file.
    #[must_use]
    pub fn skipping(self, sections: Vec<&'static str>) -> Self {
        Self { sections, ..self }
    }

    /// Checks or takes a backup, or lists backups.
    ///
    /// # Errors
    /// One sentence on what was refused, is damaged, or did not answer.
    pub fn run(self, form: Form) -> Result<(), Failure> {
        self.run_with_machines(&[], form)
    }

    /// As [`run`](Self::run), in a program whose services declare these state machines.
    pub fn run_with_machines(self, machines: &[&ProgramMachines], form: Form) -> Result<(), Failure> {
        if self.list {
            let location = BackupLocation::of_command(&self.file, self.config.as_deref())?;
            print_list(&location, form)?;
            return print_coverage(&location, form);
        }
        if let Some(conflict) = self.conflict() {
            return Err(Failure::new(conflict));
        }
        let (description, bytes) = match self.at {
            Some(at) => self.fold(at, machines)?,
            None if self.check => self.verify()?,
            None => self.take()?,
        };
        let text = report(self.backup_file(), &description, bytes, form)?;
        if self.is_stream() && !self.check {
            note(text);
        } else {
            print(text + "\n")?;
        }
        warn_of_gaps(&description);
        let Some(defects) = description.defects(&self.skip).filter(|_| !self.accept_loss) else {
            return Ok(());
        };
        let file = self.backup_file().display();
        Err(Failure::new(format!(
            "{file}: the backup is intact, but {defects}: take another one, or give --skip for the parts that it may lack, or --accept-loss"
        )))
    }

    /// The backup that the command writes or checks.
    fn backup_file(&self) -> &Path {
        self.output.as_deref().unwrap_or(&self.file)
    }

    fn is_stream(&self) -> bool {
        self.backup_file() == Path::new(STANDARD_STREAM)
    }

    fn is_of_one_map(&self) -> bool {
        self.map || self.group.group.is_some()
    }

    fn conflict(&self) -> Option<&'static str> {
        let is_of_one_map = self.is_of_one_map();
        if self.at.is_some() {
            None
        } else if self.all && is_of_one_map {
            Some("--all contains every group and the first map: leave out either --all, or --map and --group")
        } else if self.config.is_some() && !is_of_one_map {
            Some(
                "a stopped node gives only one map, without entities: add --map or --group, or leave out --config to save a running cluster",
            )
        } else if !self.skip.is_empty() && is_of_one_map {
            Some("--skip applies only to a backup of the whole cluster")
        } else if self.is_stream() && is_of_one_map && !self.check {
            Some("a backup of one map does not go to standard output: name a file")
        } else {
            None
        }
    }

    fn verify(&self) -> Result<(Description, u64), Failure> {
        let verified = if self.is_stream() {
            verify_input()?
        } else {
            StoredBackup::new(&self.file, None).verify_once()?
        };
        if !self.is_of_one_map() && matches!(verified.0, Description::Map(_)) {
            let file = self.file.display();
            return Err(Failure::new(format!(
                "{file}: it holds one map and no entities: take a backup of the whole cluster, or add --map to check this one"
            )));
        }
        Ok(verified)
    }

    fn take(&self) -> Result<(Description, u64), Failure> {
        let mut destination = self.destination()?;
        let taken = match &self.config {
            Some(config) => {
                let node = NodeConfig::from_file_skipping(&self.sections, config, &[]);
                let (node, group) = (node.map_err(Failure::of)?, self.group.group.as_deref());
                match destination.part() {
                    Some(part) => take_resting(&node, group, part)?,
                    None => upload_resting(&node, group, &mut destination)?,
                }
            }
            None if self.is_of_one_map() => {
                let (header, bytes) =
                    online::take(&self.connection.clone().of(&self.group), &mut destination)?;
                (Description::Map(header), bytes)
            }
            None => cluster::take(&self.connection, &self.skip, &mut destination)?,
        };
        destination.keep()?;
        Ok(taken)
    }

    fn fold(&self, at: RestoreTime, machines: &[&ProgramMachines]) -> Result<(Description, u64), Failure> {
        let mut destination = self.destination()?;
        let config = self.config.as_deref();
        let location = BackupLocation::of_command(&self.file, config)?;
        let points = PointReader {
            location,
            config,
            cluster: None,
            identity: self.identity.as_deref(),
            machines,
            skip: &self.skip,
            accepts_loss: self.accept_loss,
        };
        let (stored, _) = points.fold(at.time_ms())?;
        let (mut source, bar) = stored.open("writing")?;
        let folded = destination.copy(&mut source, |copied, name| verify(copied, name, &bar))??;
        destination.keep()?;
        Ok(folded)
    }

    fn destination(&self) -> Result<Destination, Failure> {
        Destination::at(self.backup_file(), self.config.as_deref())
    }
}

/// The backup of a stopped node needs a file, so it goes through a temporary one.
fn upload_resting(
    node: &NodeConfig,
    group: Option<&str>,
    destination: &mut Destination,
) -> Result<(Description, u64), Failure> {
    let file = tempfile::NamedTempFile::new();
    let file = file.map_err(|error| Failure::at(&std::env::temp_dir(), "write there (TMPDIR)", error))?;
    take_resting(node, group, file.path())?;
    let (mut source, bar) = StoredBackup::new(file.path(), None).open("uploading")?;
    destination.copy(&mut source, |copied, name| verify(copied, name, &bar))?
}

fn take_resting(node: &NodeConfig, group: Option<&str>, file: &Path) -> Result<(Description, u64), Failure> {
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
        let taken = node.back_up(&service, Map::default(), file).await;
        taken.map_err(|fault| Failure::new(fault.to_string()))
    })?;
    if taken.may_lack_the_end {
        note(format_args!(
            "synod: the log of {} was damaged, and the group has not taken the node in since: \
             the last writes that it acknowledged may be missing; prefer a backup of another node",
            node.node
        ));
    }
    Ok((Description::Map(taken.header), taken.length))
}
