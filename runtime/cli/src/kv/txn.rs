//! `synod kv txn`

use std::path::PathBuf;

use clap::Args;
use synod_http::internal::{Found, StepResult, Transacted, Transaction};

use super::idempotency::IdempotencyOption;
use super::options::{refused, shown};
use crate::client::{Client, Connection, Path, Request};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::text;

const EXAMPLE: &str = r#"Example of a file:
  {"compare":   [{"key": "a", "absent": true}],
   "then":      [{"put": {"key": "a", "value": "b25l"}}],
   "otherwise": [{"get": {"key": "a"}}]}"#;

/// Changes several keys in one step, if conditions hold.
///
/// Values are in base64. If every condition in `compare` holds, the steps in `then` run. If not, those in `otherwise` run, and
/// the exit code is 1.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLE)]
pub(crate) struct Txn {
    /// JSON file with the transaction; `-` reads it from standard input.
    file: PathBuf,
    #[command(flatten)]
    once: IdempotencyOption,
}

impl Txn {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let file = &self.file;
        let bytes = text::read(file)?;
        let text = text::decode(&bytes).map_err(|fault| fault.in_file(file))?;
        // Looked at here, so that a mistake is told with its file and costs the nodes nothing.
        serde_json::from_str::<Transaction>(&text)
            .map_err(|error| Failure::new(format!("{}: cannot read it: {error}", text::name(file))))?;
        let client = Client::new(connection)?;
        let post = |key| Request { body: text.into_owned().into(), ..Request::post(Path::new("/txn"), key) };
        let answer = self.once.send(&client, connection, post)?;
        if answer.status != 200 {
            return Err(refused("", &answer));
        }
        let done: Transacted = serde_json::from_slice(&answer.body)
            .map_err(|error| Failure::new(format!("the node answered what is no transaction: {error}")))?;
        match form {
            Form::People => print(text_of(&done)?)?,
            Form::Programs => print_json(&done)?,
        }
        if done.succeeded { Ok(()) } else { Err(Failure::new("a condition did not hold")) }
    }
}

fn text_of(done: &Transacted) -> Result<String, Failure> {
    let mut text = format!("done at index {}\n", done.index);
    for result in &done.results {
        text.push_str(&match result {
            StepResult::Put { created: true } => "created\n".to_owned(),
            StepResult::Put { created: false } => "replaced\n".to_owned(),
            StepResult::Delete { existed: true } => "deleted\n".to_owned(),
            StepResult::Delete { existed: false } | StepResult::Get(None) => "absent\n".to_owned(),
            StepResult::Get(Some(found)) => format!("{} (index {})\n", value(found)?, found.index),
        });
    }
    Ok(text)
}

fn value(found: &Found) -> Result<String, Failure> {
    let bytes =
        found.bytes().map_err(|error| Failure::new(format!("the node answered no base64: {error}")))?;
    Ok(shown(&bytes))
}
