//! The subcommands of `synod entities` for open transactions.

use clap::{Subcommand, ValueEnum};
use serde::{Deserialize, Serialize};
use synod::services::entities::OpenTransaction;
use ureq::http::Method;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};
use crate::shards::columns;
use crate::table::printable;

#[derive(Subcommand, Debug)]
pub(crate) enum TransactionAction {
    /// Lists the transactions of all pools that hold locks. Exits with 1 if a shard does not answer.
    Transactions,
    /// Ends a transaction whose decision was lost with a shard. Exits with 1 if it is not open, or can still end by itself.
    Resolve {
        /// Its id, as `synod entities transactions` lists it.
        id: String,
        /// What becomes of its changes to the locked entities.
        #[arg(value_enum)]
        decision: TransactionDecision,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum TransactionDecision {
    Commit,
    Abort,
}

#[derive(Serialize, Deserialize)]
struct ListedTransactions {
    transactions: Vec<OpenTransaction>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    errors: Vec<String>,
}

impl TransactionAction {
    pub(crate) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let Self::Resolve { id, decision } = self else { return list(connection, form) };
        let (path, done) = match decision {
            TransactionDecision::Commit => ("/admin/entities/transactions/commit", "Committed"),
            TransactionDecision::Abort => ("/admin/entities/transactions/abort", "Aborted"),
        };
        let request = Request::change(Method::POST, Path::new(path).with("id", &id), Vec::new());
        let answer: serde_json::Value =
            read(&Client::new(connection)?.call(&request, TimeLimit::of(connection))?)?;
        let id = printable(&id);
        if answer["resolved"] == 0 {
            return Err(Failure::new(format!("{id} is not open: see `synod entities transactions`")));
        }
        match form {
            Form::People => print(format!("{done} {id}.\n")),
            Form::Programs => print_json(&answer),
        }
    }
}

fn list(connection: &Connection, form: Form) -> Result<(), Failure> {
    let request = Request::read(Path::new("/admin/entities/transactions"));
    let listed: ListedTransactions =
        read(&Client::new(connection)?.call(&request, TimeLimit::of(connection))?)?;
    let mut table = columns(&["id", "locked", "waits for", "decided by", "changes"], &["seconds"]);
    for OpenTransaction { id, locked, waits_for, decided_by, age_ms, changes, .. } in &listed.transactions {
        table.row(vec![
            id.clone(),
            locked.join(", "),
            waits_for.clone(),
            decided_by.clone(),
            changes.join("; "),
            (age_ms / 1000).to_string(),
        ]);
    }
    match form {
        Form::People if listed.transactions.is_empty() => print("No transaction holds a lock.\n"),
        Form::People => print(table.render()),
        Form::Programs => print_json(&listed),
    }?;
    let Some(first) = listed.errors.first() else { return Ok(()) };
    Err(Failure::new(format!("the list lacks {} of the shards: {}", listed.errors.len(), printable(first))))
}
