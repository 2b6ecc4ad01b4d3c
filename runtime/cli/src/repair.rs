//! `synod repair`, and the notes of `synod status` on self-repair.

use clap::{Args, Subcommand};
use serde_json::Value;
use ureq::http::Method;

use crate::client::{Client, Connection, Path, TimeLimit};
use crate::failure::Failure;
use crate::nodes::{change, read};
use crate::output::{Form, print, print_json};

const SUSPENSION: &str = "/admin/repair/suspension";
const VACANCIES: &str = "/admin/repair/vacancies";

/// Suspends and resumes self-repair, which replaces the votes and shards of nodes that stay down.
#[derive(Args, Debug)]
pub(crate) struct RepairCommand {
    #[command(subcommand)]
    action: RepairAction,
}

#[derive(Subcommand, Debug)]
enum RepairAction {
    /// Keeps the cluster from beginning repairs, for maintenance. Restarts do not end that.
    Suspend {
        #[command(flatten)]
        connection: Connection,
    },
    /// Lets the cluster repair itself again. The time for which a node was down meanwhile counts.
    Resume {
        #[command(flatten)]
        connection: Connection,
    },
    /// Accepts the present numbers of voters. Otherwise new nodes get the votes of those that left without a successor.
    Shrink {
        #[command(flatten)]
        connection: Connection,
    },
}

impl RepairCommand {
    /// Runs the command.
    ///
    /// # Errors
    /// The node refuses, or the first map has no majority.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (connection, method, path, text) = match self.action {
            RepairAction::Suspend { connection } => (
                connection,
                Method::PUT,
                SUSPENSION,
                "Self-repair is suspended until `synod repair resume`.\n",
            ),
            RepairAction::Resume { connection } => {
                (connection, Method::DELETE, SUSPENSION, "Self-repair is on.\n")
            }
            RepairAction::Shrink { connection } => (
                connection,
                Method::DELETE,
                VACANCIES,
                "The present numbers of voters are the wanted ones.\n",
            ),
        };
        let request = change(method, Path::new(path));
        let answer: Value = read(&Client::new(&connection)?.call(&request, TimeLimit::of(&connection))?)?;
        match form {
            Form::People => print(text),
            Form::Programs => print_json(&answer),
        }
    }
}

/// Sentences from the `services.repair` of the nodes.
pub(crate) fn notes(statuses: &[&Value]) -> Vec<String> {
    let mut notes = notes_on_members(statuses);
    let short =
        statuses.iter().filter_map(|status| status["short_shards"].as_u64()).max().unwrap_or_default();
    if short > 0 {
        notes.push(format!("shards that still lack a replica: {short}. `synod shards` shows their moves"));
    }
    notes
}

fn notes_on_members(statuses: &[&Value]) -> Vec<String> {
    if statuses.iter().any(|status| status["suspended"] == true) {
        return vec!["self-repair is suspended until `synod repair resume`".to_owned()];
    }
    // Every host of a pool reports all its replicas, and only the leader of a group its votes.
    let counts = |field: &'static str| statuses.iter().filter_map(move |status| status[field].as_u64());
    let votes = counts("pending_votes").fold(0, u64::saturating_add);
    let replicas = counts("pending_replicas").max().unwrap_or_default();
    let note = |member: &Value| {
        let node = member["node"].as_str().unwrap_or_default();
        if member["overdue"] == true && votes == 0 && replicas == 0 {
            format!("self-repair has nothing left to move from {node} at these nodes")
        } else if member["overdue"] == true {
            format!(
                "self-repair replaces {node}; left to move at these nodes: {votes} votes, {replicas} replicas of shards"
            )
        } else {
            format!("self-repair replaces {node} in {} s, unless it returns", member["due_in_s"])
        }
    };
    statuses.first().and_then(|status| status["down"].as_array()).into_iter().flatten().map(note).collect()
}
