//! The command `patch`: changes one entity by hand, or puts it back from a backup.

use std::io::{Cursor, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use clap::{ArgGroup, Args};
use serde_json::{Value, json};
use synod::internal::entities::ExportFilter;
use synod_commands::backup::{StoredBackup, warn_of_damage};
use synod_commands::connection::{Connection, is_for_another_node};
use synod_commands::failure::Failure;
use synod_commands::output::{Form, print, print_json, warn};
use synod_commands::table::printable;

use crate::app::App;
use crate::backup_check::{refuse_pipe, verify_for_program};

const LINES_BYTES_MAX: usize = 2 << 20;
/// How long each node may take.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How often each node is asked, and the pause after a failure.
const ATTEMPTS: usize = 4;
const PAUSE: Duration = Duration::from_millis(200);
/// No entity has this version. A write with it changes nothing, and succeeds only if the values are stored already.
const NO_VERSION: &str = "none";

/// Changes the state or a row of an entity, or puts the entity back from a backup. Without --write, it only shows the difference.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("change").required(true).args(["value", "remove", "backup"])))]
pub(crate) struct PatchCommand {
    /// Name of its kind.
    kind: String,
    /// Its id.
    #[arg(allow_negative_numbers = true)]
    id: String,
    /// JSON with the fields that change, such as '{"balance": 99}'.
    #[arg(allow_negative_numbers = true)]
    value: Option<String>,
    /// Patch this row. A compound key is an array of JSON.
    #[arg(long, num_args = 2, value_names = ["COLLECTION", "KEY"], action = clap::ArgAction::Set)]
    #[arg(allow_negative_numbers = true, conflicts_with = "backup")]
    row: Vec<String>,
    /// The value is the whole state or row, which need not exist.
    #[arg(long, conflicts_with_all = ["remove", "backup"])]
    replace: bool,
    /// Remove the row.
    #[arg(long, requires = "row")]
    remove: bool,
    /// Take the state and all rows from this backup file or `s3://BUCKET/NAME`.
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    /// Store the change, if it and the entity are the same as in the dry run that printed this version.
    #[arg(long, value_name = "VERSION")]
    write: Option<String>,
    /// Write although a rebuild may change the state. Later rebuilds begin at the patched state.
    #[arg(long)]
    without_rebuild: bool,
    /// Configuration file of a node, for the bucket.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The service that has the kind. Default: the whole program.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl PatchCommand {
    pub(crate) fn run(&self, app: &App, form: Form) -> Result<(), Failure> {
        let kind = app.program.kinds.as_ref().map_or(self.kind.as_str(), |it| it.stored_name(&self.kind));
        let (mode, lines) = match &self.backup {
            Some(place) => ("restore", self.lines_in(app, place)?),
            None if self.remove => ("remove", self.line(kind)?),
            None => (if self.replace { "replace" } else { "merge" }, self.line(kind)?),
        };
        let report = self.post(&format!("{kind}/{}", self.id), mode, &lines)?;
        match (form, report["version"].as_str()) {
            (Form::Programs, _) => print_json(&report),
            (Form::People, _) if report["differs"] == false && self.write.is_some() => {
                print("Nothing differs: it is already written.\n")
            }
            (Form::People, _) if report["differs"] == false => print("Nothing differs.\n"),
            (Form::People, None) => print("Written.\n"),
            (Form::People, Some(version)) => {
                for change in report["changes"].as_array().into_iter().flatten() {
                    print(printable(change.as_str().unwrap_or_default()) + "\n")?;
                }
                if report["more"] != 0 {
                    print(format!("and {} more\n", report["more"]))?;
                }
                if let Some(warning) = report["warning"].as_str() {
                    warn(&printable(warning));
                }
                print(format!("Nothing is written yet. Add --write {}\n", printable(version)))
            }
        }
    }

    fn line(&self, kind: &str) -> Result<String, Failure> {
        // It stays a text, because a `Value` would round its numbers.
        let checked = |name: &str, text: &str| match serde_json::from_str::<Value>(text) {
            Ok(_) => Ok(text.replace(['\r', '\n'], " ")),
            Err(error) => Err(Failure::new(format!("the {name} is no JSON: {error}"))),
        };
        let value = checked("value", self.value.as_deref().unwrap_or("null"))?;
        let head = format!(r#""kind":{},"id":{}"#, json!(kind), json!(self.id));
        let [collection, key] = &self.row[..] else { return Ok(format!(r#"{{{head},"state":{value}}}"#)) };
        let key = if key.starts_with('[') { checked("key", key)? } else { json!(key).to_string() };
        Ok(format!(r#"{{{head},"collection":{},"key":{key},"value":{value}}}"#, json!(collection)))
    }

    fn lines_in(&self, app: &App, place: &Path) -> Result<String, Failure> {
        refuse_pipe(place)?;
        let unfit = |reason: &str| Failure::at(place, "take the entity from it", printable(reason));
        let stored = StoredBackup::new(place, self.config.as_deref());
        let (contents, kinds) = verify_for_program(app, &stored)?;
        let (kinds, pool) = kinds.ok_or_else(|| unfit("this program has no entities"))?;
        if !contents.lost.is_empty() {
            warn_of_damage(&contents.lost);
            return Err(unfit(
                "it lacks damaged data, and a patch would remove the rows that it lacks: use `export` and `import --overwrite`",
            ));
        }
        let mut filter = ExportFilter::of_entity(&self.kind, &self.id);
        let (mut backup, bar) = stored.open("counting events")?;
        let counted = kinds.count_events(pool, (&mut backup, place), &mut filter);
        bar.finish_and_clear();
        counted.map_err(|error| unfit(&error.to_string()))?;
        let (mut backup, bar) = stored.open("searching")?;
        let mut out = Cursor::new(vec![0_u8; LINES_BYTES_MAX].into_boxed_slice());
        let report = kinds.export_backup(pool, (&mut backup, place), &filter, &mut out);
        bar.finish_and_clear();
        let report = report.map_err(|error| match error.kind() {
            ErrorKind::WriteZero => {
                unfit("it has more than 2 MiB of JSON: use `export` and `import --overwrite`")
            }
            _ => unfit(&error.to_string()),
        })?;
        if report.states == 0 || !report.failures.is_empty() {
            return Err(unfit(
                report.failures.first().map_or("it has no such id, or the entity was erased", String::as_str),
            ));
        }
        warn("other entities are not undone: they keep all that this one has sent or taken since the backup");
        for what in report.left_out.keys() {
            warn(&format!("the patch leaves out the backup's {what}"));
        }
        let text = String::from_utf8_lossy(out.get_ref());
        Ok(text.split_inclusive('\n').filter(|line| line.starts_with("{\"kind\"")).collect())
    }

    /// A merge into a state can be repeated, because it counts as an event. Any other write is only checked once it may have run,
    /// because a handler that undoes it makes its version valid again.
    fn post(&self, entity: &str, mode: &str, lines: &str) -> Result<Value, Failure> {
        let agent = self.connection.agent_with_timeout(self.connection.timeout.unwrap_or(TIMEOUT))?;
        let (nodes, mut errors) = (&self.connection.addr.0, Vec::<String>::new());
        let is_repeatable = mode == "merge" && self.row.is_empty();
        let (mut version, mut may_be_written) = (self.write.as_deref(), false);
        for attempt in 0..ATTEMPTS * nodes.len() {
            let node = &nodes[attempt % nodes.len()];
            let request =
                agent.post(node.url("/admin/entities/patch")).query("entity", entity).query("mode", mode);
            let request = request.query_pairs(self.without_rebuild.then_some(("without_rebuild", "true")));
            let sent = request.query_pairs(version.map(|it| ("write", it))).send(lines);
            let may_have_run =
                match sent.and_then(|mut it| Ok((it.status().as_u16(), it.body_mut().read_to_string()?))) {
                    Ok((status, text)) => {
                        let answer: Value = serde_json::from_str(&text).unwrap_or_default();
                        if answer["differs"].is_boolean() {
                            return Ok(answer);
                        }
                        let reason = answer["error"].as_str().unwrap_or("the node gave no report");
                        if status < 500 && !is_for_another_node(text.as_bytes()) {
                            let outcome = if may_be_written {
                                let earlier = errors.join("; ");
                                let is_check = status == 409 && !is_repeatable;
                                let reason =
                                    if is_check { "it differs now, so repeat the dry run" } else { reason };
                                format!("may be patched by an earlier attempt ({earlier}): {reason}")
                            } else {
                                format!("is not patched: {reason}")
                            };
                            return Err(Failure::new(printable(&format!("{entity} {outcome}"))));
                        }
                        errors.push(format!("{node}: {reason}"));
                        answer["outcome"] != "not_executed"
                    }
                    Err(error) => {
                        errors.push(format!("{node}: {error}"));
                        may_have_arrived(&error)
                    }
                };
            may_be_written |= may_have_run && version.is_some();
            if may_be_written && !is_repeatable {
                version = Some(NO_VERSION);
            }
            thread::sleep(PAUSE);
        }
        let end = if self.write.is_some() {
            "; a dry run shows whether it is written"
        } else {
            "; nothing is written"
        };
        Err(Failure::new(printable(&errors[errors.len() - nodes.len()..].join("; ")) + end))
    }
}

fn may_have_arrived(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::Io(error) => error.kind() != ErrorKind::ConnectionRefused,
        ureq::Error::HostNotFound | ureq::Error::Timeout(ureq::Timeout::Connect) => false,
        _ => true,
    }
}
