//! The command `check --backup`: tries a program on the data of a backup.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, panic};

use clap::Args;
use serde_json::{Value, json};
use synod::internal::entities::{BackupTrial, TrialCount};
use synod::node::NodeConfig;
use synod::services::backup::ArchiveContents;
use synod::services::entities::Kinds;
use synod_commands::backup::{Description, StoredBackup, newest_complete};
use synod_commands::failure::Failure;
use synod_commands::output::{Form, note, print, print_json};
use synod_commands::table::printable;

use crate::app::App;
use crate::schema_check::{print_differences, refuse_breaking};
use crate::settings::Source;

/// Each of a million entities may panic.
const PRINTED_PANICS_MAX: usize = 3;

#[derive(Args, Debug)]
pub(crate) struct BackupCheck {
    /// Use this backup file or `s3://BUCKET/NAME` in place of a cluster. Also reads its entities, rows and kept messages, and
    /// replays its open workflows. No handler or step runs.
    #[arg(long, value_name = "FILE", conflicts_with = "addr")]
    pub(crate) backup: Option<PathBuf>,
    /// Take the newest complete backup in the directory or `s3://BUCKET/PREFIX` that --backup names.
    #[arg(long, requires = "config", conflicts_with = "addr")]
    newest: bool,
    /// Configuration file of a node, for the bucket and for the settings that workflows read.
    #[arg(long, value_name = "FILE", requires = "backup", conflicts_with = "addr")]
    config: Option<PathBuf>,
}

impl BackupCheck {
    /// A node's file may have the `sections`.
    pub(crate) fn run(&self, app: &App, place: &Path, sections: &[&str], form: Form) -> Result<(), Failure> {
        let stored = self.choose(place, sections)?;
        let mut trial = self.try_program(app, &stored)?;
        let (mut backup, bar) = stored.open("checking")?;
        let of_machines = app.program.machines.try_backup((&mut backup, stored.place.as_path()));
        bar.finish_and_clear();
        if let Some(found) = of_machines.map_err(|error| Failure::at(&stored.place, "read it", error))? {
            trial.differences.get_or_insert_default().extend(found);
        }
        let differences = trial.differences.as_deref().unwrap_or_default();
        let failures: u64 = trial.counts.iter().map(|it| it.failed).sum();
        match form {
            Form::People => {
                match trial.differences {
                    Some(_) => print_differences(differences)?,
                    None => print("The backup has no schemas for this program, so no types are compared.\n")?,
                }
                trial.counts.iter().try_for_each(print_count)?;
            }
            Form::Programs => {
                let all: Value = differences.iter().map(|it| it.to_json()).collect();
                let (has_schemas, counts) = (trial.differences.is_some(), &trial.counts);
                print_json(
                    &json!({ "has_schemas": has_schemas, "differences": all, "failures": failures, "counts": counts }),
                )?;
            }
        }
        if failures > 0 {
            return Err(Failure::new(format!("this program fails on {failures} of the backup's items")));
        }
        refuse_breaking(differences)
    }

    fn choose(&self, place: &Path, sections: &[&str]) -> Result<StoredBackup<'_>, Failure> {
        refuse_pipe(place)?;
        let Some(config) = self.config.as_deref().filter(|_| self.newest) else {
            return Ok(StoredBackup::new(place, self.config.as_deref()));
        };
        let node = NodeConfig::from_file_skipping(sections, config, &[]).map_err(Failure::of)?;
        let stored = newest_complete(place, config, &node.cluster)?;
        note(format!("note: the newest complete backup is {}", stored.place.display()));
        Ok(stored)
    }

    fn try_program(&self, app: &App, stored: &StoredBackup<'_>) -> Result<BackupTrial, Failure> {
        let settings = match &self.config {
            Some(config) => Some((app.settings)(Source::File(config, &[])).map_err(Failure::of)?),
            None => None,
        };
        let Some((mut kinds, pool)) = kinds_for_backup(app, stored)? else {
            return Ok(BackupTrial::default());
        };
        if let Some(settings) = settings {
            kinds = settings.add_to_kinds(kinds);
        }
        limit_panic_messages();
        let (mut backup, bar) = stored.open("checking")?;
        let trial = kinds.try_backup(pool, &mut backup, &stored.place);
        bar.finish_and_clear();
        trial.map_err(Failure::of)
    }
}

pub(crate) fn refuse_pipe(place: &Path) -> Result<(), Failure> {
    if fs::metadata(place).is_ok_and(|file| file.file_type().is_fifo()) {
        return Err(Failure::at(place, "read a pipe twice", "save the backup to a file first"));
    }
    Ok(())
}

/// Verifies that a backup has the pool of a program. Gives its kinds and that pool, if it has entities.
pub(crate) fn kinds_for_backup(
    app: &App,
    stored: &StoredBackup<'_>,
) -> Result<Option<(Kinds, &'static str)>, Failure> {
    verify_for_program(app, stored).map(|(_, kinds)| kinds)
}

/// The kinds of a program, and the name of their pool.
type PoolKinds = (Kinds, &'static str);

/// As [`kinds_for_backup`], with the contents of the backup.
pub(crate) fn verify_for_program(
    app: &App,
    stored: &StoredBackup<'_>,
) -> Result<(ArchiveContents, Option<PoolKinds>), Failure> {
    let unfit = |reason: &str| Failure::new(format!("{}: {reason}", stored.place.display()));
    let (Description::Cluster(_, contents), _) = stored.verify()? else {
        return Err(unfit("it has one map and no entities: take a backup of the whole cluster"));
    };
    let Some(kinds) = app.program.kinds.clone() else { return Ok((contents, None)) };
    let pool = app.program.pool.as_ref().map_or("default", |it| it.name);
    if !contents.parts.iter().any(|part| part.name.strip_prefix("entities/") == Some(pool)) {
        return Err(unfit(&format!(
            "it has no entities of the pool {pool}: see `backup --check`, and --service"
        )));
    }
    Ok((contents, Some((kinds, pool))))
}

pub(crate) fn limit_panic_messages() {
    let (hook, count) = (panic::take_hook(), AtomicUsize::new(0));
    panic::set_hook(Box::new(move |info| {
        if count.fetch_add(1, Ordering::Relaxed) < PRINTED_PANICS_MAX {
            hook(info);
        }
    }));
}

fn print_count(count: &TrialCount) -> Result<(), Failure> {
    let TrialCount { kind, part, tried, failed, skipped, examples, .. } = count;
    let rest =
        if *skipped > 0 { format!(", {skipped} skipped in undeclared collections") } else { String::new() };
    print(format!("{} {part}: {tried} tried, {failed} failed{rest}\n", printable(kind)))?;
    examples.iter().try_for_each(|it| print(format!("  {}\n", printable(it))))
}
