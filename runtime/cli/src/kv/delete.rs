//! `synod kv delete`

use clap::Args;

use super::idempotency::IdempotencyOption;
use super::options::Expect;
use crate::client::{Client, Connection, Path, Request};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// Deletes a key.
///
/// Exits with 1 if the key is absent.
#[derive(Args, Debug)]
pub(crate) struct Delete {
    /// Key to delete.
    #[arg(allow_negative_numbers = true)]
    key: String,
    #[command(flatten)]
    expect: Expect,
    #[command(flatten)]
    once: IdempotencyOption,
}

impl Delete {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let client = Client::new(connection)?;
        let path = self.expect.on(Path::of_key(&self.key));
        let answer = self.once.send(&client, connection, |key| Request::delete(path, key))?;
        if answer.status != 204 {
            return Err(self.expect.refused(&self.key, &answer));
        }
        let index = answer.index.unwrap_or_default();
        match form {
            Form::People => print(format!("deleted {} at index {index}\n", self.key)),
            Form::Programs => {
                print_json(&serde_json::json!({ "key": self.key, "outcome": "deleted", "index": index }))
            }
        }
    }
}
