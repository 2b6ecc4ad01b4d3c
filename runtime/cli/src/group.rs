//! `synod group`: maps beside the cluster's first one, made and removed while it runs.

use clap::{Args, Subcommand};
use synod_http::internal::{Founding, Group};

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::table::{Align, Table};

/// Creates, lists and removes groups: more maps, each with its own log, leader and members.
///
/// Other commands use the map of a group with --group, as in `synod kv --group orders put a 1`.
#[derive(Args, Debug)]
pub(crate) struct GroupCommand {
    #[command(subcommand)]
    action: GroupAction,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum GroupAction {
    /// Lists the groups and their founders.
    List,
    /// Creates a group, and waits until it answers.
    ///
    /// Does nothing if the group exists with the same founders.
    Add {
        /// Name of the group: 1 to 63 of a-z, 0-9 and inner hyphens.
        name: String,
        /// Nodes that hold the data and vote, separated by commas. Default: the members of the first map.
        #[arg(long, value_name = "NODE,…", value_delimiter = ',')]
        voters: Vec<String>,
        /// Nodes that vote and hold no data.
        #[arg(long, value_name = "NODE,…", value_delimiter = ',', requires = "voters")]
        witnesses: Vec<String>,
    },
    /// Removes a group and all its data.
    ///
    /// Nodes that are down delete the data when they are back. Exits with 1 if there is no such group.
    Remove {
        /// Name of the group.
        name: String,
    },
}

impl GroupCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, or that nobody answered in time.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (client, time_limit) = (Client::new(&self.connection)?, TimeLimit::of(&self.connection));
        match self.action {
            GroupAction::List => list(&client, time_limit, form),
            GroupAction::Add { name, voters, witnesses } => {
                let founders = (!voters.is_empty()).then_some(Founding { voters, witnesses });
                add(&client, time_limit, &name, founders.as_ref(), form)
            }
            GroupAction::Remove { name } => remove(&client, time_limit, &name, form),
        }
    }
}

fn list(client: &Client, time_limit: TimeLimit, form: Form) -> Result<(), Failure> {
    let answer = client.call(&Request::read(Path::new("/groups")), time_limit)?;
    let groups: Vec<Group> = read(&served(answer, &[200])?)?;
    let Form::People = form else { return print_json(&groups) };
    let columns = ["name", "voters", "witnesses", "service"].map(|name| (name, Align::Left));
    let mut table = Table::new(&columns);
    for Group { name, founders, service, .. } in groups {
        let witnesses =
            if founders.witnesses.is_empty() { "-".into() } else { founders.witnesses.join(", ") };
        table.row(vec![name, founders.voters.join(", "), witnesses, service]);
    }
    print(table.render())
}

fn add(
    client: &Client,
    time_limit: TimeLimit,
    name: &str,
    founders: Option<&Founding>,
    form: Form,
) -> Result<(), Failure> {
    let body = founders.map(serde_json::to_vec).transpose();
    let body = body.map_err(|error| Failure::new(error.to_string()))?.unwrap_or_default();
    let put = Request::put(Path::of_group(name), client.idempotency_key(), body);
    let answer = served(client.call(&put, time_limit)?, &[200, 201])?;
    let group: Group = read(&answer)?;
    match form {
        Form::People => print(format!("{name} runs, founded by {}\n", everybody(&group.founders))),
        Form::Programs => print_json(&group),
    }
}

fn remove(client: &Client, time_limit: TimeLimit, name: &str, form: Form) -> Result<(), Failure> {
    // So that one which is absent below has been removed by an attempt whose answer was lost; and another one of the name is left alone.
    let group: Group =
        read(&served(client.call(&Request::read(Path::of_group(name)), time_limit)?, &[200])?)?;
    let delete = Request::delete(Path::of_group(name).with("index", group.index), client.idempotency_key());
    served(client.call(&delete, time_limit)?, &[204, 404])?;
    match form {
        Form::People => print(format!("{name} is removed\n")),
        Form::Programs => print_json(&serde_json::json!({ "name": name, "outcome": "removed" })),
    }
}

fn everybody(founders: &Founding) -> String {
    [&founders.voters[..], &founders.witnesses[..]].concat().join(", ")
}

/// The answer, if its status is one of these.
fn served(answer: Answer, statuses: &[u16]) -> Result<Answer, Failure> {
    if statuses.contains(&answer.status) { Ok(answer) } else { Err(Failure::new(answer.error())) }
}

fn read<T: serde::de::DeserializeOwned>(answer: &Answer) -> Result<T, Failure> {
    serde_json::from_slice(&answer.body)
        .map_err(|error| Failure::new(format!("the node answered what cannot be read: {error}")))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use clap::Parser;

    use super::*;
    use crate::fake_node::{FakeNode, FakeReply, FakeRequest};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        command: GroupCommand,
    }

    fn run(node: &FakeNode, arguments: &[&str]) -> Result<(), String> {
        let line = Line::try_parse_from([&["group", "--addr", &node.address], arguments].concat());
        line.map_err(|error| error.to_string())?
            .command
            .run(Form::Programs)
            .map_err(|failure| failure.to_string())
    }

    const GROUP: &str = r#"{"name":"x","founders":{"voters":["a"]},"index":3,"service":"kv/x/3"}"#;

    #[test]
    fn a_removal_whose_answer_was_lost_is_no_failure_and_one_of_nothing_is() {
        let there = AtomicBool::new(true);
        let node = FakeNode::start(move |asked: &FakeRequest| {
            if asked.line.starts_with("GET") && there.load(Ordering::Relaxed) {
                FakeReply::Answer(200, Vec::new(), GROUP.into())
            } else if there.swap(false, Ordering::Relaxed) {
                FakeReply::Answer(503, Vec::new(), br#"{"error":"late","outcome":"unknown"}"#.to_vec())
            } else {
                FakeReply::Answer(404, Vec::new(), br#"{"error":"there is no group x"}"#.to_vec())
            }
        });
        assert_eq!(run(&node, &["remove", "x"]), Ok(()));
        let asked = node.asked();
        let removed = asked.iter().filter(|asked| asked.line.starts_with("DELETE"));
        assert!(removed.clone().count() > 1, "it was tried again");
        assert!(removed.clone().all(|asked| asked.line.starts_with("DELETE /groups/x?index=3 ")));
        assert_eq!(run(&node, &["remove", "x"]), Err("there is no group x".to_owned()));
    }

    #[test]
    fn founders_are_sent_when_they_are_named() {
        let node = FakeNode::start(|_: &FakeRequest| FakeReply::Answer(201, Vec::new(), GROUP.into()));
        run(&node, &["add", "x"]).unwrap();
        run(&node, &["add", "x", "--voters", "a,b", "--witnesses", "c"]).unwrap();
        assert!(run(&node, &["add", "x", "--witnesses", "c"]).is_err());
        let asked = node.asked();
        assert!(asked.iter().all(|asked| asked.line.starts_with("PUT /groups/x ")), "{}", asked[0].line);
        assert!(asked[0].body.is_empty());
        assert_eq!(asked[1].body, br#"{"voters":["a","b"],"witnesses":["c"]}"#);
    }
}
