//! `synod config get`, `list`, `history`, `diff`, `status` and `watch`.

use std::io::{IsTerminal, stdout};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;
use similar::TextDiff;
use synod_app::discovery::config::{DocumentState, DocumentStatus, ReaderState, ReleaseRule, VersionInfo};
use synod_commands::backup::utc;

use super::document_client::{DocumentClient, read_document};
use crate::client::Path;
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json, warn};
use crate::table::{Align, Table, printable};
use crate::text;

/// The pause of a watch after no node has answered.
const WATCH_PAUSE: Duration = Duration::from_secs(1);
/// How long one request of a watch waits. It has to end before the client gives the attempt up.
const WATCH_WAIT: Duration = Duration::from_secs(2);
/// After this time a difference is no longer the shortest one.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

/// Shows the lines in which two versions differ. Default: the newest version in force, and the release before it.
#[derive(Args, Debug)]
pub(super) struct DiffDocument {
    /// Name of the document.
    name: String,
    /// The old version.
    from: Option<u64>,
    /// The new version. Default: the newest in force.
    to: Option<u64>,
    /// Take this file as the new text, and by default the newest version as the old one.
    #[arg(long, value_name = "FILE", conflicts_with = "to")]
    file: Option<PathBuf>,
}

/// The answer of `GET /config`.
#[derive(Serialize, Deserialize)]
struct DocumentList {
    documents: Vec<ListedDocument>,
}

#[derive(Serialize, Deserialize)]
struct ListedDocument {
    name: String,
    released: Option<VersionInfo>,
    partial: Option<VersionInfo>,
    rule: Option<ReleaseRule>,
}

pub(super) fn get(client: &DocumentClient, name: &str, version: Option<u64>) -> Result<(), Failure> {
    let (version, text) = client.text(name, version)?;
    match client.form {
        Form::People if stdout().is_terminal() => print(printable_lines(&text)),
        Form::People => print(text),
        Form::Programs => print_json(&json!({ "name": name, "version": version, "text": text })),
    }
}

pub(super) fn list(client: &DocumentClient) -> Result<(), Failure> {
    let list: DocumentList = read(&client.get(Path::new("/config"))?)?;
    if client.form == Form::Programs {
        return print_json(&list);
    }
    let mut table = table(["name", "version", "time", "author", "partial release"]);
    for ListedDocument { name, released, partial, rule } in list.documents {
        let partial = partial.zip(rule).map(|(info, rule)| format!("version {} to {rule}", info.number));
        let released = released.map(|info| [info.number.to_string(), time(&info), info.author]);
        let cells =
            [name].into_iter().chain(released.unwrap_or_default()).chain([partial.unwrap_or_default()]);
        table.row(cells.map(or_dash).collect());
    }
    print(table.render())
}

pub(super) fn history(client: &DocumentClient, name: &str) -> Result<(), Failure> {
    let state = client.state(name)?;
    if client.form == Form::Programs {
        return print_json(&state);
    }
    let mut table = table(["version", "time", "author", "release", "comment"]);
    for info in state.versions() {
        let cells = [info.number.to_string(), time(info), info.author.clone(), release(&state, info)];
        table.row(cells.into_iter().chain([info.comment.clone()]).map(or_dash).collect());
    }
    print(table.render())
}

pub(super) fn status(client: &DocumentClient, name: &str) -> Result<(), Failure> {
    let status: DocumentStatus = read(&client.get(Path::of_document(name).below("status"))?)?;
    let mut table = table(["node", "zone", "released", "runs", "state", "reason"]);
    let version = |number: Option<u64>| number.map_or_else(|| "default".to_owned(), |it| it.to_string());
    let mut behind = Vec::new();
    for (node, it) in &status.nodes {
        let is_reader = !matches!(it.state, ReaderState::Unused | ReaderState::Silent);
        let runs = if is_reader { version(it.version) } else { String::new() };
        let (state, reason) = (it.state.as_str().to_owned(), it.reason.clone().unwrap_or_default());
        table.row(
            [node.clone(), it.zone.clone(), version(it.expected), runs, state, reason].map(or_dash).into(),
        );
        behind.extend((is_reader && it.state != ReaderState::Applied).then_some(node.as_str()));
    }
    match client.form {
        Form::People => print(table.render())?,
        Form::Programs => print_json(&status)?,
    }
    if behind.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!("the released version is not in force on {}", printable(&behind.join(", "))))
        .with_code(2))
}

pub(super) fn watch(client: &DocumentClient, name: &str) -> Result<(), Failure> {
    let wait_ms = WATCH_WAIT.min(client.time_limit.0 / 2).as_millis();
    let (mut after, mut has_warned) = (None::<u64>, false);
    loop {
        let path = Path::of_document(name).below("watch").with("wait_ms", wait_ms);
        let answer = match client.get(after.iter().fold(path, |path, after| path.with("after", after))) {
            Ok(answer) => answer,
            Err(failure) if after.is_none() => return Err(failure),
            Err(failure) => {
                if !std::mem::replace(&mut has_warned, true) {
                    warn(&format!("{failure}; the watch goes on when a node answers"));
                }
                std::thread::sleep(WATCH_PAUSE);
                continue;
            }
        };
        has_warned = false;
        if answer.status == 204 {
            continue;
        }
        let state: DocumentState = read(&answer)?;
        after = Some(state.revision);
        match (client.form, state.newest()) {
            (Form::Programs, _) => print_json(&state)?,
            (Form::People, None) => print(format!("# there is no document {name}\n"))?,
            (Form::People, Some(newest)) => {
                let (number, release) = (newest.info.number, release(&state, &newest.info));
                print(printable_lines(&format!(
                    "# version {number}, {release}\n{}",
                    newest.document.text()
                )))?;
            }
        }
    }
}

impl DiffDocument {
    pub(super) fn run(self, client: &DocumentClient) -> Result<(), Failure> {
        let (name, state) = (&self.name, client.state(&self.name)?);
        let newest = state.newest().map(|version| version.info.number);
        let labelled = |version| client.text(name, version).map(|(it, text)| (format!("version {it}"), text));
        let ((from, old), (to, new)) = if let Some(file) = &self.file {
            (
                labelled(self.from.or(newest))?,
                (text::name(file), read_document(file, None)?.text().to_owned()),
            )
        } else {
            let released = state.released.as_ref().filter(|_| state.partial.is_some()).map(|it| &it.info);
            let from = self.from.or(released.or(state.previous_release()).map(|info| info.number));
            let from =
                from.ok_or_else(|| Failure::new(format!("the history of {name} has no earlier release")))?;
            (labelled(Some(from))?, labelled(self.to.or(newest))?)
        };
        let lines = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&old, &new);
        let diff = lines.unified_diff().header(&from, &to).to_string();
        match client.form {
            Form::People => print(printable_lines(&diff)),
            Form::Programs => print_json(&json!({ "from": from, "to": to, "diff": diff })),
        }
    }
}

/// Which nodes have or had a version.
fn release(state: &DocumentState, info: &VersionInfo) -> String {
    match &state.partial {
        Some(partial) if partial.version.info == *info => format!("released to {}", partial.rule),
        _ if state.released.as_ref().is_some_and(|it| it.info == *info) => "released to all nodes".to_owned(),
        _ if info.was_released => "replaced".to_owned(),
        _ => "withdrawn".to_owned(),
    }
}

/// The lines without control characters other than tabs, each with a line feed.
fn printable_lines(text: &str) -> String {
    text.lines().map(|line| line.split('\t').map(printable).collect::<Vec<_>>().join("\t") + "\n").collect()
}

fn table<const N: usize>(columns: [&'static str; N]) -> Table {
    Table::new(&columns.map(|name| (name, Align::Left)))
}

fn time(info: &VersionInfo) -> String {
    utc(info.time_ms / 1000)
}

fn or_dash(text: String) -> String {
    if text.is_empty() { "-".to_owned() } else { text }
}
