//! The command `export`: writes the states, rows and histories of a backup as lines of JSON.

use std::io::{BufWriter, ErrorKind};
use std::path::{Path, PathBuf};

use clap::Args;
use synod::services::entities::{ExportFilter, ExportReport};

use crate::app::App;
use crate::backup_check::{kinds_for_backup, limit_panic_messages, refuse_pipe};
use crate::cli::backup::{Destination, STANDARD_STREAM, StoredBackup};
use crate::cli::connection::Connection;
use crate::cli::failure::Failure;
use crate::cli::output::{Form, note, print_json, warn};
use crate::cli::table::printable;

const BUFFER_BYTES: usize = 256 << 10;

/// Writes the states, rows and histories of entities as lines of JSON. Without --backup, it first takes a backup of the cluster.
#[derive(Args, Debug)]
pub(crate) struct ExportCommand {
    /// A new file, `s3://BUCKET/NAME`, or - for standard output.
    file: PathBuf,
    /// Read this backup file or `s3://BUCKET/NAME` in place of a cluster.
    #[arg(long, value_name = "FILE", conflicts_with = "addr")]
    backup: Option<PathBuf>,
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
            note(format!(
                "Exported {} states, {} rows and {} events.",
                report.states, report.rows, report.events
            ));
            report
                .left_out
                .iter()
                .for_each(|(what, count)| warn(&format!("the export lacks {what}: {count}")));
            for entity in &report.inexact {
                note(format!("{}: an import would refuse or change one of its values", printable(entity)));
            }
            report.failures.iter().for_each(|it| note(printable(it)));
        }
        if report.failures.is_empty() {
            return Ok(());
        }
        Err(Failure::new("the export is incomplete, because this program cannot read all of the backup"))
    }

    fn write(&self, app: &App, destination: &mut Destination) -> Result<ExportReport, Failure> {
        let stored = match &self.backup {
            Some(place) => refuse_pipe(place).map(|()| StoredBackup::new(place, self.config.as_deref()))?,
            None => StoredBackup::take(&self.connection)?,
        };
        let (kinds, pool) =
            kinds_for_backup(app, &stored)?.ok_or_else(|| Failure::new("this program has no entities"))?;
        let filter = ExportFilter::new(self.kind.clone(), self.from.clone(), self.before.clone());
        limit_panic_messages();
        let (mut backup, bar) = stored.open("exporting")?;
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, destination);
        let report = kinds.export_backup(pool, (&mut backup, stored.place.as_path()), &filter, &mut out);
        bar.finish_and_clear();
        report.map_err(|error| match error.kind() {
            ErrorKind::BrokenPipe if self.file == Path::new(STANDARD_STREAM) => Failure::reader_gone(),
            _ => Failure::at(&self.file, "export to it", error),
        })
    }
}
