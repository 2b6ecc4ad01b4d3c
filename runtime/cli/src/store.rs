//! `synod store`: creates stores with a level of consistency, reads and writes their keys, and shows their nodes.

use std::collections::BTreeMap;
use std::io::{IsTerminal, stdout};
use std::path::Path as File;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_store::{Conflicts, Level, NodeState, StoreContext, StoreDefinition, StoreReport, Synced};
use ureq::http::Method;

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};
use crate::table::{Align, Table, printable};
use crate::text;

/// The default time limit of `sync`.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

/// Uses stores: keys and values at the level strong, quorum, causal or eventual.
///
/// All but strong stores work without a majority of the voters. Writes that did not see each other are kept as siblings.
#[derive(Args, Debug)]
pub(crate) struct StoreCommand {
    #[command(subcommand)]
    action: StoreAction,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum StoreAction {
    /// Creates a store. Its definition never changes.
    Create(CreateStore),
    /// Prints the value of a key, byte for byte. Exits with 1 if there is none. Prints siblings one a line, and exits with 2.
    Get {
        #[command(flatten)]
        key: KeyOptions,
    },
    /// Writes a key. Without --context, it replaces the values that a read finds.
    Put {
        #[command(flatten)]
        key: KeyOptions,
        /// Value of at most 256 KiB. `-` reads it from standard input.
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Wait until so many replicas have stored it.
        #[arg(long)]
        w: Option<u8>,
    },
    /// Deletes the values of a key that `put` would replace.
    Delete {
        #[command(flatten)]
        key: KeyOptions,
        /// Wait until so many replicas have stored the deletion.
        #[arg(long)]
        w: Option<u8>,
    },
    /// Waits until all reachable replicas agree.
    Sync {
        /// Name of the store.
        name: String,
    },
    /// Lists the stores, or shows the nodes of one. Exits with 2 if that one has a problem.
    Status {
        /// Name of the store.
        name: Option<String>,
    },
    /// Drops a store with all its keys. Each node frees the space at its next start.
    Drop {
        /// Name of the store.
        name: String,
    },
    /// Lets a store refill its replicas although too many were lost, or use older copies of disks. Acknowledged writes and deletes may be gone then.
    AcceptLoss {
        /// Name of the store.
        name: String,
    },
}

#[derive(Args, Debug)]
struct CreateStore {
    /// Name of the store: 1 to 63 of a-z, 0-9 and inner hyphens.
    name: String,
    /// What reads promise: strong, quorum, causal or eventual.
    #[arg(long)]
    level: Level,
    /// Replicas of each key, at quorum and eventual. Default 3, maximum 7.
    #[arg(long)]
    n: Option<u8>,
    /// Replicas that have to store a write. Default: a majority at quorum, 1 at eventual.
    #[arg(long)]
    w: Option<u8>,
    /// Replicas that have to answer a read. Default: n - w + 1 at quorum, 1 at eventual.
    #[arg(long)]
    r: Option<u8>,
    /// Keep only the latest of concurrent writes, and lose the others.
    #[arg(long)]
    last_writer_wins: bool,
}

#[derive(Args, Debug)]
struct KeyOptions {
    /// Name of the store.
    name: String,
    /// Key: 1 to 1,024 bytes.
    #[arg(allow_negative_numbers = true)]
    key: String,
    /// Read from so many replicas.
    #[arg(long)]
    r: Option<u8>,
    /// What you have seen, as --json prints it. A write replaces only that, and `-` nothing. At causal, a read waits for it.
    #[arg(long)]
    context: Option<StoreContext>,
}

/// The answer to a read or a write.
#[derive(Deserialize)]
struct KeyAnswer {
    /// In Base64.
    #[serde(default)]
    values: Vec<String>,
    context: StoreContext,
}

/// The answer of `GET /stores`.
#[derive(Serialize, Deserialize)]
struct StoreList {
    stores: BTreeMap<String, StoreDefinition>,
}

impl StoreCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (client, time_limit) = (Client::new(&self.connection)?, TimeLimit::of(&self.connection));
        let call = |request: Request| Ok::<_, Failure>(client.call(&request, time_limit)?);
        let action = |name: &str, action| {
            Request::change(Method::POST, Path::below_stores(name, None).with("action", action), Vec::new())
        };
        match self.action {
            StoreAction::Create(create) => create.show(call(create.request(client.idempotency_key()))?, form),
            StoreAction::Get { key } => {
                let path = key.path(None).with("format", "json");
                show_values(&key.key, &read(&call(key.with_context(Request::read(path)))?)?, form)
            }
            StoreAction::Put { key, value, w } => {
                let value = if value == "-" { text::read(File::new("-"))? } else { value.into_bytes() };
                key.show_written("set", &call(key.with_context(Request::write(key.path(w), value)))?, form)
            }
            StoreAction::Delete { key, w } => {
                key.show_written("deleted", &call(key.with_context(Request::erase(key.path(w))))?, form)
            }
            StoreAction::Sync { name } => {
                let time_limit = TimeLimit(self.connection.timeout.unwrap_or(SYNC_TIMEOUT));
                show_synced(&read(&client.call(&action(&name, "sync"), time_limit)?)?, form)
            }
            StoreAction::Status { name: None } => {
                show_list(&read(&call(Request::read(Path::new("/stores")))?)?, form)
            }
            StoreAction::Status { name: Some(name) } => {
                show_report(&name, &read(&call(Request::read(Path::below_stores(&name, None)))?)?, form)
            }
            StoreAction::Drop { name } => {
                let answer = call(Request::erase(Path::below_stores(&name, None)))?;
                show_done(&format!("dropped {name}"), &answer, form)
            }
            StoreAction::AcceptLoss { name } => show_done(
                &format!("{name} goes on with what is left"),
                &call(action(&name, "accept-loss"))?,
                form,
            ),
        }
    }
}

impl CreateStore {
    fn request(&self, id: String) -> Request {
        let conflicts = if self.last_writer_wins { Conflicts::LastWriterWins } else { Conflicts::Siblings };
        let body =
            json!({ "level": self.level, "n": self.n, "w": self.w, "r": self.r, "conflicts": conflicts });
        let request =
            Request::change(Method::PUT, Path::below_stores(&self.name, None), body.to_string().into_bytes());
        Request { condition: Some(("Synod-Request", id)), ..request }
    }

    fn show(&self, answer: Answer, form: Form) -> Result<(), Failure> {
        let (name, is_new) = (&self.name, answer.status == 201);
        let definition: StoreDefinition =
            read(&Answer { status: if is_new { 200 } else { answer.status }, ..answer })?;
        match form {
            Form::People if is_new => print(format!("created {name}: {definition}\n")),
            Form::People => print(format!("{name} exists already: {definition}\n")),
            Form::Programs => {
                print_json(&json!({ "name": name, "is_new": is_new, "definition": definition }))
            }
        }
    }
}

impl KeyOptions {
    fn path(&self, w: Option<u8>) -> Path {
        let quorums = [("w", w), ("r", self.r)].into_iter().filter_map(|(name, it)| Some((name, it?)));
        quorums.fold(Path::below_stores(&self.name, Some(&self.key)), |path, (name, it)| path.with(name, it))
    }

    fn with_context(&self, request: Request) -> Request {
        Request { condition: self.context.as_ref().map(|it| ("Synod-Context", it.to_string())), ..request }
    }

    fn show_written(&self, done: &str, answer: &Answer, form: Form) -> Result<(), Failure> {
        let KeyAnswer { context, .. } = read(answer)?;
        match form {
            Form::People => print(format!("{done} {}\n", printable(&self.key))),
            Form::Programs => print_json(&json!({ "key": self.key, "outcome": done, "context": context })),
        }
    }
}

fn show_values(key: &str, KeyAnswer { values, context }: &KeyAnswer, form: Form) -> Result<(), Failure> {
    if form == Form::Programs {
        return print_json(&json!({ "key": key, "values": values, "context": context }));
    }
    for value in values {
        let value =
            STANDARD.decode(value).map_err(|error| Failure::new(format!("the node's answer: {error}")))?;
        if values.len() > 1 || stdout().is_terminal() {
            print(printable(&String::from_utf8_lossy(&value)) + "\n")?;
        } else {
            print(value)?;
        }
    }
    let key = printable(key);
    match values.len() {
        0 => Err(Failure::new(format!("{key} has no value"))),
        1 => Ok(()),
        count => Err(Failure::new(format!("{key} has {count} siblings: a put replaces them")).with_code(2)),
    }
}

fn show_done(sentence: &str, answer: &Answer, form: Form) -> Result<(), Failure> {
    let answer: serde_json::Value = read(answer)?;
    match form {
        Form::People => print(format!("{sentence}\n")),
        Form::Programs => print_json(&answer),
    }
}

fn show_synced(synced: &Synced, form: Form) -> Result<(), Failure> {
    match form {
        Form::People if synced.missed.is_empty() => print("all replicas agree\n"),
        Form::People => print(format!(
            "the reachable replicas agree; not reached: {}\n",
            printable(&synced.missed.join(", "))
        )),
        Form::Programs => print_json(synced),
    }
}

fn show_list(list: &StoreList, form: Form) -> Result<(), Failure> {
    let mut table = Table::new(&[("store", Align::Left), ("definition", Align::Left)]);
    list.stores.iter().for_each(|(name, definition)| table.row(vec![name.clone(), definition.to_string()]));
    match form {
        Form::People => print(table.render()),
        Form::Programs => print_json(list),
    }
}

fn show_report(name: &str, report: &StoreReport, form: Form) -> Result<(), Failure> {
    let (words, numbers) = (["node", "zone", "state"], ["keys", "tombstones", "hints", "bytes"]);
    let columns = words.map(|it| (it, Align::Left)).into_iter().chain(numbers.map(|it| (it, Align::Right)));
    let mut table = Table::new(&columns.collect::<Vec<_>>());
    for (node, it) in &report.nodes {
        let is_counted = it.state != NodeState::Silent && report.definition.level != Level::Strong;
        let numbers = [Some(it.keys), Some(it.tombstones), Some(it.hints), it.bytes];
        let numbers =
            numbers.map(|it| it.filter(|_| is_counted).map(|it| it.to_string()).unwrap_or_default());
        let cells = [node.clone(), it.zone.clone(), it.state.as_str().to_owned()].into_iter().chain(numbers);
        table.row(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).collect());
    }
    match form {
        Form::People => {
            print(format!("{name}: {}, {}\n{}", report.definition, report.state.as_str(), table.render()))?
        }
        Form::Programs => print_json(report)?,
    }
    match report.problems.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(printable(&report.problems.join("; "))).with_code(2)),
    }
}
