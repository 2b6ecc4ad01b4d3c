//! `synod writes`

use clap::{Args, Subcommand};
use serde::Deserialize;
use ureq::http::Method;

use crate::client::{Client, Connection, Path, TimeLimit};
use crate::failure::Failure;
use crate::nodes::{change, read};
use crate::output::{Form, print, print_json};

/// Closes a cluster for writes before its final backup, or opens it again.
#[derive(Args, Debug)]
pub(crate) struct WritesCommand {
    #[command(subcommand)]
    action: WritesAction,
}

#[derive(Subcommand, Debug)]
enum WritesAction {
    /// Lets all members refuse writes, also after restarts. Workflows, sends and reminders wait.
    Close {
        #[command(flatten)]
        connection: Connection,
    },
    /// Lets the cluster accept writes again. Its earlier backups lack those.
    Open {
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Deserialize)]
struct ClosureReply {
    closed: bool,
    unconfirmed: Vec<String>,
}

impl WritesCommand {
    /// Runs the command. A closing fails unless all members confirm it.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (method, connection) = match self.action {
            WritesAction::Close { connection } => (Method::PUT, connection),
            WritesAction::Open { connection } => (Method::DELETE, connection),
        };
        let request = change(method, Path::new("/admin/writes/closure"));
        let ClosureReply { closed, unconfirmed } =
            read(&Client::new(&connection)?.call(&request, TimeLimit::of(&connection))?)?;
        match form {
            _ if closed && !unconfirmed.is_empty() => Err(Failure::new(format!(
                "the cluster is closed except for {}: start, upgrade or remove them and repeat this, or run `synod writes open`",
                unconfirmed.join(", ")
            ))),
            Form::People if closed => print("The cluster is closed for writes. Its backups are final.\n"),
            Form::People => print(
                "The cluster accepts writes. Delete the backups taken while it was closed: they lack new writes.\n",
            ),
            Form::Programs => {
                print_json(&serde_json::json!({ "closed": closed, "unconfirmed": unconfirmed }))
            }
        }
    }
}
