//! The command `import`: checks a whole file, and then sends its states and after them its rows.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use synod::internal::entities::{ImportCheck, ImportColumns, ImportSpool};
use synod::internal::wire::json::input::field_type::ImportFieldType;
use synod::services::entities::Kinds;
use synod_commands::backup::{STANDARD_STREAM, StoredBackup};
use synod_commands::connection::Connection;
use synod_commands::failure::Failure;
use synod_commands::output::{Form, note, print, print_json, warn};
use synod_commands::table::{printable, shortened};

use crate::app::App;
use crate::backup_check::limit_panic_messages;
use crate::data_commands::source::{ImportSource, LINE_BYTES_MAX, SourceLine};
use crate::data_commands::table_rows::{Escaping, TableDialect};
use crate::data_commands::upload::{ImportUpload, spool_failure};

/// Maximum number of bad lines that a check prints.
const SHOWN_MAX: u64 = 20;
const AMBIGUOUS: &str = "its backslashes may be escapes: give --postgres-text if COPY has written this file without CSV, or --plain if not";
const AMBIGUOUS_NULL: &str = "\\N may be NULL or a text: give --backslash-null, or put the text in quotes, as COPY does with FORCE_QUOTE *";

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
    /// Leave out these columns of the CSV.
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', requires = "kind")]
    skip_columns: Vec<String>,
    /// The types of fields inside serde's `flatten`, such as zip=text,flags=bool[]. You need this only if a refusal asks for it.
    #[arg(long, value_name = "FIELD=TYPE,…", value_delimiter = ',')]
    field_type: Vec<ImportFieldType>,
    /// PostgreSQL's COPY has written the file in its text format, with \N and other escapes.
    #[arg(long)]
    postgres_text: bool,
    /// The file is plain CSV or JSON. You need this only if its backslashes would also fit --postgres-text.
    #[arg(long, conflicts_with = "postgres_text")]
    plain: bool,
    /// In the CSV, \N without quotes means NULL.
    #[arg(long, requires = "kind")]
    backslash_null: bool,
    /// Store states of the file that have the same unique value.
    #[arg(long)]
    allow_duplicates: bool,
    /// Replace states and rows that exist with other contents.
    #[arg(long)]
    overwrite: bool,
    /// Give up what an import cannot carry, such as histories, reminders, workflows or state machines.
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
        let mut files = [create()?, create()?, create()?];
        limit_panic_messages();
        let checked = self.check_file(kinds, &mut files)?;
        if !self.check {
            upload.send_all(files)?;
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

    /// Writes the states into the first file, their duplicates into the second, and the rows into the third. Gives their number.
    fn check_file(&self, kinds: &Kinds, files: &mut [File; 3]) -> Result<u64, Failure> {
        let is_input = self.file == Path::new(STANDARD_STREAM);
        let place = if is_input { Path::new("/dev/stdin") } else { self.file.as_path() };
        let (file, bar) = StoredBackup::new(place, self.config.as_deref()).open("checking")?;
        let (mut check, name) = (ImportCheck::new(kinds), self.file.display());
        let unfit = |reason: String| {
            bar.finish_and_clear();
            Failure::new(format!("{name}:{}; nothing is imported", shortened(&printable(&reason), 500)))
        };
        let escaping = if self.postgres_text { Escaping::PostgresText } else { Escaping::Usual };
        let mut source =
            ImportSource::open(Box::new(file), escaping).map_err(|it| unfit(format!(" {it}")))?;
        let table = self.prepare(kinds, &mut source, &mut check);
        let table = table.map_err(|reason| unfit(format!("{}: {reason}", source.number)))?;
        let (mut good, mut bad, mut spooled) = (0_u64, 0_u64, io::Result::Ok(()));
        let mut spools = <[ImportSpool; 3]>::default();
        let mut visit = |number: u64, line: Result<SourceLine<'_>, String>| {
            let checked = line.and_then(|line| match line {
                SourceLine::Json(text) => check.line(text),
                SourceLine::Row(columns, cells) => check.row(columns, cells),
            });
            let reason = match checked {
                Ok(Some(line)) if line.text.len() > LINE_BYTES_MAX => {
                    "its JSON has more than 8 MiB".to_owned()
                }
                Ok(Some(line)) => {
                    good += 1;
                    if spooled.is_ok() && bad == 0 && !self.check {
                        let part = if line.is_row { 2 } else { usize::from(line.is_duplicate) };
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
        let read = match &table {
            Some((dialect, columns)) => source.read_rows(*dialect, columns, &mut visit),
            None => source.read_json(&mut visit),
        };
        bar.finish_and_clear();
        if let Some(number) = source.ambiguous_line().filter(|_| !self.plain) {
            return Err(unfit(format!("{number}: {AMBIGUOUS}")));
        }
        if let Some(number) = source.first_null.filter(|_| !self.backslash_null) {
            return Err(unfit(format!("{number}: {AMBIGUOUS_NULL}")));
        }
        read.map_err(|reason| unfit(format!("{}: {reason}", source.number)))?;
        for (spool, file) in spools.iter_mut().zip(files) {
            spooled = spooled.and_then(|()| spool.flush(file));
        }
        spooled.map_err(spool_failure)?;
        let warnings = check.warnings();
        let (warning, skipped) = (check.overwrite_warning, check.skipped.join(", "));
        let left_out = check.finish().map_err(|reason| unfit(format!(" {reason}")))?.join(", ");
        if bad > 0 {
            return Err(unfit(format!(" this program refuses {bad} of its lines")));
        }
        if source.number == 1 {
            return Err(unfit(" it is empty".to_owned()));
        }
        if !left_out.is_empty() && !self.only_states {
            let erasures = if left_out.contains("erasures:") {
                " (`synod entities erase-again` carries erasures)"
            } else {
                ""
            };
            return Err(unfit(format!(
                " an import cannot carry some items ({left_out}), which --only-states gives up{erasures}"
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
        warnings.iter().for_each(|it| warn(it));
        Ok(good)
    }

    /// Sets the check up, and reads the header if the file is a table.
    fn prepare(
        &self,
        kinds: &Kinds,
        source: &mut ImportSource<'_>,
        check: &mut ImportCheck<'_>,
    ) -> Result<Option<(TableDialect, ImportColumns)>, String> {
        let (mut table, mut header) = (None, Vec::new());
        if let Some(kind) = &self.kind {
            let (dialect, names) = source.read_header()?;
            let borrowed = Vec::from_iter(names.iter().map(String::as_str));
            let columns =
                ImportColumns::new(kinds, kind, self.collection.as_deref(), &borrowed, &self.skip_columns)?;
            let is_column = |name: &str| names.iter().any(|it| it.trim().eq_ignore_ascii_case(name));
            if let Some(name) = self.field_type.iter().map(ImportFieldType::name).find(|it| !is_column(it)) {
                return Err(format!("--field-type names {name:?}, which is no column of the header"));
            }
            if self.overwrite {
                columns.check_complete()?;
            }
            header = columns.field_names();
            table = Some((dialect, columns));
        }
        if self.overwrite {
            check.guard_omitted_fields(header);
        }
        check.name_field_types(self.field_type.clone());
        if self.allow_duplicates {
            check.allow_duplicates();
        }
        Ok(table)
    }
}
