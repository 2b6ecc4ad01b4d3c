//! `synod kv put`

use std::time::Duration;

use clap::Args;

use super::idempotency::IdempotencyOption;
use super::options::Expect;
use crate::client::{Client, Connection, Path, Request};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::text;

/// Writes a key.
#[derive(Args, Debug)]
pub(crate) struct Put {
    /// Key: 1 to 1,024 bytes.
    #[arg(allow_negative_numbers = true)]
    key: String,
    /// Value. `-` reads it from standard input. Write `--` before a value that is also an option of this command.
    #[arg(allow_hyphen_values = true)]
    value: String,
    /// Delete the key after this many seconds, unless it is written again.
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    ttl: Option<Duration>,
    /// Delete the key when this lease ends (see `synod kv lease`).
    #[arg(long, conflicts_with = "ttl")]
    lease: Option<u64>,
    #[command(flatten)]
    expect: Expect,
    #[command(flatten)]
    once: IdempotencyOption,
}

impl Put {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let value =
            if self.value == "-" { text::read(std::path::Path::new("-"))? } else { self.value.into_bytes() };
        let client = Client::new(connection)?;
        let path = self.expect.on(Path::of_key(&self.key));
        let path = match (self.ttl, self.lease) {
            (Some(ttl), _) => path.with("ttl", ttl.as_secs_f64()),
            (None, Some(lease)) => path.with("lease", lease),
            (None, None) => path,
        };
        let answer = self.once.send(&client, connection, |key| Request::put(path, key, value))?;
        let outcome = match answer.status {
            201 => "created",
            200 => "replaced",
            _ => return Err(self.expect.refused(&self.key, &answer)),
        };
        let index = answer.index.unwrap_or_default();
        match form {
            Form::People => print(format!("{outcome} {} at index {index}\n", self.key)),
            Form::Programs => {
                print_json(&serde_json::json!({ "key": self.key, "outcome": outcome, "index": index }))
            }
        }
    }
}
