//! The command `export`: writes the states, rows, histories and state machines of a backup as lines of JSON.

use std::io::{self, BufWriter, ErrorKind};
use std::path::{Path, PathBuf};

use clap::Args;
use synod::internal::entities::{ExportFilter, ExportReport};
use synod_commands::backup::{Destination, STANDARD_STREAM, StoredBackup, warn_of_damage, warn_of_differing};
use synod_commands::connection::Connection;
use synod_commands::failure::Failure;
use synod_commands::output::{Form, note, print_json, warn};
use synod_commands::table::printable;

use crate::app::App;
use crate::backup_check::{limit_panic_messages, refuse_pipe, verify_for_program};

const BUFFER_BYTES: usize = 256 << 10;
/// Counts the losses that the backup lists. An import does not take such an export for a whole one.
const DAMAGED: &str = "damaged parts of shards";

/// Writes the states, rows and histories of entities, and the states of state machines, as lines of JSON. Without --backup, it first takes a backup of the cluster.
#[derive(Args, Debug)]
pub(crate) struct ExportCommand {
    /// A new file, `s3://BUCKET/NAME`, or - for standard output.
    file: PathBuf,
    /// Read this backup file or `s3://BUCKET/NAME` in place of a cluster.
    #[arg(long, value_name = "FILE", conflicts_with = "addr")]
    backup: Option<PathBuf>,
    /// Leave this part out of the backup that the command takes, such as service/stock. Repeat this option for each part. With
    /// `damaged`, it saves all that shards can read, lists the rest, and exits with 1 if there is any.
    #[arg(long, value_name = "PART", conflicts_with = "backup")]
    skip: Vec<String>,
    /// Only these kinds. Default: all.
    #[arg(long, value_name = "KIND,…", value_delimiter = ',')]
    kind: Vec<String>,
    /// Only ids from this one on, compared as texts.
    #[arg(long, value_name = "ID")]
    from: Option<String>,
    /// Only ids before this one.
    #[arg(long, value_name = "ID")]
    before: Option<String>,
    /// Configuration file of a node, for the bucket.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The service whose entities are exported. Default: the whole program.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl ExportCommand {
    pub(crate) fn run(&self, app: &App, form: Form) -> Result<(), Failure> {
        let mut destination = Destination::at(&self.file, self.config.as_deref())?;
        let report = self.write(app, &mut destination)?;
        destination.keep()?;
        if matches!(form, Form::Programs) && self.file != Path::new(STANDARD_STREAM) {
            print_json(&report)?;
        } else {
            let ExportReport { states, rows, events, machines, .. } = &report;
            note(match machines {
                0 => format!("Exported {states} states, {rows} rows and {events} events."),
                _ => format!(
                    "Exported {states} states, {rows} rows, {events} events and {machines} state machines."
                ),
            });
            report
                .left_out
                .iter()
                .for_each(|(what, count)| warn(&format!("the export lacks {what}: {count}")));
            for entity in &report.inexact {
                note(format!("{}: an import would refuse or change one of its values", printable(entity)));
            }
            report.duplicates.iter().chain(&report.refused).for_each(|it| warn(&printable(it)));
            report.failures.iter().for_each(|it| note(printable(it)));
        }
        if report.left_out.contains_key(DAMAGED) {
            return Err(Failure::new(
                "the export has all that is readable, and may lack the damaged data that is listed above",
            ));
        }
        if report.failures.is_empty() {
            return Ok(());
        }
        Err(Failure::new("the export is incomplete, because this program cannot read all of the backup"))
    }

    fn write(&self, app: &App, destination: &mut Destination) -> Result<ExportReport, Failure> {
        let stored = match &self.backup {
            Some(place) => refuse_pipe(place).map(|()| StoredBackup::new(place, self.config.as_deref()))?,
            None => StoredBackup::take(&self.connection, &self.skip)?,
        };
        let (mut contents, kinds) = verify_for_program(app, &stored)?;
        // The losses are counted below, and not as a part outside entities.
        contents.left_out.retain(|part| part != "damaged");
        warn_of_differing(&contents.differing);
        warn_of_damage(&contents.lost);
        for part in contents.stale.iter().filter(|_| self.kind.is_empty()) {
            warn(&format!("{} is older than the rest of the backup", printable(part)));
        }
        let mut filter = ExportFilter::new(self.kind.clone(), self.from.clone(), self.before.clone());
        let machines = &app.program.machines;
        match &kinds {
            Some((kinds, _)) => kinds.check_filter(&filter).map_err(|error| self.failure(&error))?,
            None if filter.is_whole() && !machines.is_empty() => {}
            None => return Err(Failure::new("this program has no entities")),
        }
        limit_panic_messages();
        let open = || stored.open("exporting").map_err(|failure| io::Error::other(failure.to_string()));
        let (path, pool) = (stored.place.as_path(), kinds.as_ref().map(|(_, pool)| *pool));
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, destination);
        let report = ExportReport::enclose(&mut out, &mut |out| {
            let mut report = ExportReport::default();
            if let Some((kinds, pool)) = &kinds {
                let (mut backup, bar) = open()?;
                let counted = kinds.count_events(pool, (&mut backup, path), &mut filter);
                bar.finish_and_clear();
                counted?;
                let (mut backup, bar) = open()?;
                let exported = kinds.export_lines(pool, (&mut backup, path), &filter, out);
                bar.finish_and_clear();
                report = exported?;
            }
            if filter.is_whole() {
                let (mut backup, bar) = open()?;
                let exported =
                    machines.export_backup((&mut backup, path), (&contents, pool), out, &mut report);
                bar.finish_and_clear();
                exported?;
            }
            if !contents.lost.is_empty() {
                report.left_out.insert(DAMAGED.to_owned(), contents.lost.len().into());
            }
            Ok(report)
        });
        report.map_err(|error| self.failure(&error))
    }

    fn failure(&self, error: &io::Error) -> Failure {
        match error.kind() {
            ErrorKind::BrokenPipe if self.file == Path::new(STANDARD_STREAM) => Failure::reader_gone(),
            _ => Failure::at(&self.file, "export to it", error),
        }
    }
}
