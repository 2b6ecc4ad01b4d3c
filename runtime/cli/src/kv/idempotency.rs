//! The idempotency key of a write, with which it takes effect once however often its command is run.

use clap::Args;

use crate::client::{Answer, Client, Connection, Request, TimeLimit};
use crate::failure::Failure;

/// Names a write.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct IdempotencyOption {
    /// Name of this write, 1 to 255 printable ASCII characters. Writes with the same name take effect once, so you can safely
    /// repeat a command. Nodes remember a name for an hour, or until 100,000 newer ones.
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
}

impl IdempotencyOption {
    /// Sends a write with this key, or with one of its own.
    ///
    /// # Errors
    /// As [`Client::call`]; when it is not known whether the write took effect, the sentence says how to run the command again.
    pub(super) fn send(
        &self,
        client: &Client,
        connection: &Connection,
        request: impl FnOnce(String) -> Request,
    ) -> Result<Answer, Failure> {
        let key = self.idempotency_key.clone().unwrap_or_else(|| client.idempotency_key());
        client.call(&request(key.clone()), TimeLimit::of(connection)).map_err(|error| {
            let is_unknown = error.is_unknown();
            let failure = Failure::from(error);
            if is_unknown {
                Failure::new(format!("{failure}: run it again with --idempotency-key {key}"))
            } else {
                failure
            }
        })
    }
}
