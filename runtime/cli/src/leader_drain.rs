//! `synod shards drain --leaders` and its reverse.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use ureq::http::Method;

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::{change, read};
use crate::output::{Form, print, print_json};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a drain is waited for without --timeout.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct LeaderDrain {
    node: String,
    drained: bool,
    /// `None` while the node does not answer.
    leads: Option<usize>,
}

/// Waits until the node leads nothing.
pub(crate) fn drain(connection: &Connection, node: &str, form: Form) -> Result<(), Failure> {
    let begun = Instant::now();
    let mut state: LeaderDrain = read(&call(connection, &change(Method::PUT, path(node)))?)?;
    while state.leads != Some(0) {
        if begun.elapsed() > connection.timeout.unwrap_or(TIMEOUT) {
            let obstacle = match state.leads {
                Some(count) => format!("no other node has taken over {count} of its shards and groups"),
                None => "it does not answer".to_owned(),
            };
            return Err(Failure::new(format!(
                "the drain of {node} goes on, but {obstacle}: see `synod status`"
            )));
        }
        std::thread::sleep(POLL_INTERVAL);
        state = read(&call(connection, &Request::read(path(node)))?)?;
        if !state.drained {
            return Err(Failure::new(format!("the drain of {node} was taken back")));
        }
    }
    match form {
        Form::People => print(format!("{node} leads nothing, and keeps its replicas\n")),
        Form::Programs => print_json(&state),
    }
}

pub(crate) fn undrain(connection: &Connection, node: &str, form: Form) -> Result<(), Failure> {
    let state: LeaderDrain = read(&call(connection, &change(Method::DELETE, path(node)))?)?;
    match form {
        Form::People => print(format!("{node} may lead again\n")),
        Form::Programs => print_json(&state),
    }
}

/// As part of a whole `undrain`, which also works for a host that is no member.
pub(crate) fn undrain_if_known(connection: &Connection, node: &str) -> Result<(), Failure> {
    let answer = call(connection, &change(Method::DELETE, path(node)))?;
    if answer.status == 404 { Ok(()) } else { read::<LeaderDrain>(&answer).map(drop) }
}

fn path(node: &str) -> Path {
    Path::of_drained(node).below("leaders")
}

fn call(connection: &Connection, request: &Request) -> Result<Answer, Failure> {
    Ok(Client::new(connection)?.call(request, TimeLimit::of(connection))?)
}
