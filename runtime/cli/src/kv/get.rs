//! `synod kv get`

use std::io::IsTerminal;

use clap::Args;

use super::options::{Consistency, encoded, refused};
use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// Prints the value of a key.
///
/// The output is the value, byte for byte. Only on a terminal, a line feed follows.
///
/// --json adds the log index of the last write, and in `read_index` the last log index that the answer reflects.
#[derive(Args, Debug)]
pub(crate) struct Get {
    /// Key to read.
    #[arg(allow_negative_numbers = true)]
    key: String,
    /// Which writes the answer reflects.
    #[arg(long, default_value = "linearizable")]
    consistency: Consistency,
}

impl Get {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let client = Client::new(connection)?;
        let path = self.consistency.on(Path::of_key(&self.key));
        let mut answer = client.call(&Request::read(path), TimeLimit::of(connection))?;
        if answer.status != 200 {
            return Err(refused(&self.key, &answer));
        }
        match form {
            Form::People => {
                if std::io::stdout().is_terminal() {
                    answer.body.push(b'\n');
                }
                print(&answer.body)
            }
            Form::Programs => print_json(&serde_json::json!({
                "key": self.key, "value": encoded(&answer.body), "index": answer.index,
                "read_index": answer.read_index,
            })),
        }
    }
}
