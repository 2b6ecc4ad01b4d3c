//! The command `import`: checks a whole file, and then sends its states and after them its rows.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use synod::services::entities::{ImportCheck, ImportSpool, Kinds};

use crate::app::App;
use crate::backup_check::limit_panic_messages;
use crate::cli::backup::{STANDARD_STREAM, StoredBackup};
use crate::cli::connection::Connection;
use crate::cli::failure::Failure;
use crate::cli::output::{Form, note, print, print_json, warn};
use crate::cli::table::{printable, shortened};
use crate::data_commands::source::{ImportSource, LINE_BYTES_MAX};
use crate::data_commands::upload::{ImportUpload, spool_failure};

/// Maximum number of bad lines that a check prints.
const SHOWN_MAX: u64 = 20;

/// Stores states and rows from an export or from CSV in a running cluster.
///
/// It checks the whole file first. After an interruption, run it again.
#[derive(Args, Debug)]
pub(crate) struct ImportCommand {
    /// A file, `s3://BUCKET/NAME`, or - for standard input.
    file: PathBuf,
    /// The file is CSV with states of this kind. Its header has `id` and the fields.
    #[arg(long)]
    kind: Option<String>,
    /// The CSV has rows of this collection. Its header also has `key`.
    #[arg(long, value_name = "NAME", requires = "kind")]
    collection: Option<String>,
    /// Replace states and rows that exist with other contents.
    #[arg(long)]
    overwrite: bool,
    /// Give up what an import cannot carry, such as histories, reminders or workflows.
    #[arg(long)]
    only_states: bool,
    /// Only check the file. It needs no cluster.
    #[arg(long)]
    check: bool,
    /// Configuration file of a node, for the bucket.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The service that has the kinds. Default: the whole program.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl ImportCommand {
    pub(crate) fn run(&self, app: &App, form: Form) -> Result<(), Failure> {
        let kinds = app.program.kinds.as_ref().ok_or_else(|| Failure::new("this program has no entities"))?;
        let path = format!("/admin/entities/import?overwrite={}", self.overwrite);
        let mut upload = ImportUpload::new(&self.connection, path, &self.file)?;
        let create = || tempfile::tempfile().map_err(spool_failure);
        let mut files = [create()?, create()?];
        limit_panic_messages();
        let checked = self.check_file(kinds, &mut files)?;
        if !self.check {
            let [states, rows] = files;
            upload.send_all(states, rows)?;
        }
        let (written, unchanged, refused) = (upload.written, upload.unchanged, upload.refused);
        match form {
            Form::People if self.check => print(format!("All {checked} lines fit this program.\n"))?,
            Form::People => print(format!("{written} written, {unchanged} unchanged, {refused} refused\n"))?,
            Form::Programs => print_json(
                &json!({ "checked": checked, "written": written, "unchanged": unchanged, "refused": refused }),
            )?,
        }
        if refused > 0 {
            return Err(Failure::new(format!("the cluster refused {refused} lines, and has all others")));
        }
        Ok(())
    }

    /// Writes the states into the first file, and the rows into the second. Gives their number.
    fn check_file(&self, kinds: &Kinds, files: &mut [File; 2]) -> Result<u64, Failure> {
        let is_input = self.file == Path::new(STANDARD_STREAM);
        let place = if is_input { Path::new("/dev/stdin") } else { self.file.as_path() };
        let (file, bar) = StoredBackup::new(place, self.config.as_deref()).open("checking")?;
        let (mut file, mut check, name) =
            (BufReader::new(file), ImportCheck::new(kinds), self.file.display());
        let (mut good, mut bad, mut spooled) = (0_u64, 0_u64, io::Result::Ok(()));
        let mut spools = [ImportSpool::default(), ImportSpool::default()];
        let mut visit = |number: u64, line: Result<&str, String>| {
            let reason = match line.and_then(|line| check.line(line)) {
                Ok(Some(line)) if line.text.len() > LINE_BYTES_MAX => {
                    "its JSON has more than 8 MiB".to_owned()
                }
                Ok(Some(line)) => {
                    good += 1;
                    if spooled.is_ok() && bad == 0 && !self.check {
                        let part = usize::from(line.is_row);
                        spooled = spools[part].push(number, &line, &mut files[part]);
                    }
                    return;
                }
                Ok(None) => return,
                Err(reason) => reason,
            };
            bad += 1;
            if bad <= SHOWN_MAX {
                bar.suspend(|| note(format!("{name}:{number}: {}", shortened(&printable(&reason), 500))));
            }
        };
        let mut source = ImportSource::new(&mut file);
        let read = match self.kind.as_deref() {
            Some(kind) => {
                source.read_table(kinds, (kind, self.collection.as_deref()), self.overwrite, &mut visit)
            }
            None => source.read_json(&mut visit),
        };
        bar.finish_and_clear();
        let unfit =
            |reason: String| Failure::new(format!("{name}:{}; nothing is imported", printable(&reason)));
        read.map_err(|reason| unfit(format!("{}: {reason}", source.number)))?;
        spooled
            .and(spools[0].flush(&mut files[0]))
            .and(spools[1].flush(&mut files[1]))
            .map_err(spool_failure)?;
        let (warning, skipped) = (check.overwrite_warning, check.skipped.join(", "));
        let left_out = check.finish().map_err(|reason| unfit(format!(" {reason}")))?.join(", ");
        if bad > 0 {
            return Err(unfit(format!(" {bad} of its lines do not fit this program")));
        }
        if source.number == 1 {
            return Err(unfit(" it is empty".to_owned()));
        }
        if !left_out.is_empty() && !self.only_states {
            return Err(unfit(format!(
                " an import cannot carry some items ({left_out}), which --only-states gives up"
            )));
        }
        if !skipped.is_empty() {
            let skipped = printable(&skipped);
            warn(&format!(
                "an import carries only entities, and skips {skipped}: restore a backup to move these"
            ));
        }
        if self.overwrite
            && let Some(warning) = warning
        {
            warn(warning);
        }
        Ok(good)
    }
}
