//! `synod register`: reads and writes single registers, which no leader holds.

use std::io::IsTerminal;
use std::path::Path as File;

use clap::{Args, Subcommand};
use synod_http::internal::RegisterStore;

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::kv::encoded;
use crate::output::{Form, print, print_json};
use crate::text;

/// Reads and writes registers: single values on which a majority of nodes agrees, without a leader.
///
/// Any node answers, also right after another one has died. Each change of a key gives it a greater version.
#[derive(Args, Debug)]
pub(crate) struct RegisterCommand {
    #[command(subcommand)]
    action: RegisterAction,
    #[command(flatten)]
    connection: Connection,
    /// Name of the store. Every cluster has `default`.
    #[arg(long, global = true, default_value = "default")]
    store: String,
}

#[derive(Subcommand, Debug)]
enum RegisterAction {
    /// Prints the value of a register, byte for byte. Only on a terminal, a line feed follows.
    Get {
        /// Key: 1 to 1,024 bytes.
        #[arg(allow_negative_numbers = true)]
        key: String,
    },
    /// Writes a register unconditionally.
    Put {
        /// Key: 1 to 1,024 bytes.
        #[arg(allow_negative_numbers = true)]
        key: String,
        /// Value. `-` reads it from standard input.
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Writes a register only if it has the expected version, or is absent.
    Cas {
        /// Key: 1 to 1,024 bytes.
        #[arg(allow_negative_numbers = true)]
        key: String,
        /// New value. `-` reads it from standard input.
        #[arg(allow_hyphen_values = true)]
        value: String,
        #[command(flatten)]
        expected: Expected,
    },
    /// Deletes the value of a register. Exits with 1 if there is none.
    Delete {
        /// Key: 1 to 1,024 bytes.
        #[arg(allow_negative_numbers = true)]
        key: String,
        /// Delete only if the register has this version. `get --json`, `put` and `cas` print it.
        #[arg(long)]
        version: Option<u64>,
    },
    /// Shows which nodes keep the registers.
    Status,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct Expected {
    /// Write only if the register has this version. `get --json`, `put` and `cas` print it.
    #[arg(long)]
    version: Option<u64>,
    /// Write only if the register has no value.
    #[arg(long)]
    absent: bool,
}

impl RegisterCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (client, time_limit) = (Client::new(&self.connection)?, TimeLimit::of(&self.connection));
        let path = |key: &str| Path::of_register(&self.store, key);
        let (key, request, done) = match self.action {
            RegisterAction::Status => {
                return status(&client.call(&Request::read(Path::of_store(&self.store)), time_limit)?, form);
            }
            RegisterAction::Get { key } => {
                let answer = client.call(&Request::read(path(&key)), time_limit)?;
                return show(&key, answer, form);
            }
            RegisterAction::Put { key, value } => {
                (key.clone(), Request::write(path(&key), bytes(value)?), "set")
            }
            RegisterAction::Cas { key, value, expected } => {
                let condition = match expected.version {
                    Some(version) => ("If-Match", format!("\"{version}\"")),
                    None => ("If-None-Match", "*".to_owned()),
                };
                let request = Request::write(path(&key), bytes(value)?);
                (key, Request { condition: Some(condition), ..request }, "set")
            }
            RegisterAction::Delete { key, version } => {
                let condition = version.map(|version| ("If-Match", format!("\"{version}\"")));
                (key.clone(), Request { condition, ..Request::erase(path(&key)) }, "deleted")
            }
        };
        let answer = client.call(&request, time_limit)?;
        if !matches!(answer.status, 200 | 201 | 204) {
            return Err(refused(&key, &answer));
        }
        let version = answer.version;
        match form {
            Form::People => print(format!("{done} {key}, version {}\n", version.unwrap_or_default())),
            Form::Programs => {
                print_json(&serde_json::json!({ "key": key, "outcome": done, "version": version }))
            }
        }
    }
}

fn status(answer: &Answer, form: Form) -> Result<(), Failure> {
    if answer.status != 200 {
        return Err(Failure::new(answer.error()));
    }
    let status: RegisterStore = serde_json::from_slice(&answer.body)
        .map_err(|error| Failure::new(format!("the node's answer is not understood: {error}")))?;
    if matches!(form, Form::Programs) {
        return print_json(&status);
    }
    let changing =
        if status.changing { " (changing: the earlier members still decide with them)" } else { "" };
    let votes = if status.votes { "votes" } else { "has no vote" };
    let members = status.members.join(", ");
    print(format!(
        "members: {members}{changing}\nthis node {votes}\nmarks of deleted keys: {}\n",
        status.marks
    ))
}

fn show(key: &str, mut answer: Answer, form: Form) -> Result<(), Failure> {
    if answer.status != 200 {
        return Err(refused(key, &answer));
    }
    match form {
        Form::People => {
            if std::io::stdout().is_terminal() {
                answer.body.push(b'\n');
            }
            print(&answer.body)
        }
        Form::Programs => print_json(
            &serde_json::json!({ "key": key, "value": encoded(&answer.body), "version": answer.version }),
        ),
    }
}

fn bytes(value: String) -> Result<Vec<u8>, Failure> {
    if value == "-" { text::read(File::new("-")) } else { Ok(value.into_bytes()) }
}

fn refused(key: &str, answer: &Answer) -> Failure {
    let version = answer.version.unwrap_or_default();
    Failure::new(match answer.status {
        404 if answer.version.is_some() => format!("{key} has no value"),
        412 => format!("{key} is not as expected and was not changed: its version is {version}"),
        _ => answer.error(),
    })
}
