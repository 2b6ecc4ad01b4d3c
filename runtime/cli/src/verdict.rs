//! Shows the cluster's verdict for `synod status`, `nodes` and `shards`, and asks whether nodes may stop.

use std::time::{Duration, Instant};

use clap::Args;
use serde::{Deserialize, Serialize};
use synod::services::verdict::Finding;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::output::{Form, note, print, print_json};
use crate::table::printable;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long --wait waits without --timeout.
const WAIT_TIMEOUT: Duration = Duration::from_secs(600);

/// Says whether nodes may stop together. Exits with 0 if so, and otherwise with 1.
///
/// They may if all that they keep has a quorum of current copies without them. The answer reserves nothing, so let only one
/// operator or script stop nodes at a time.
#[derive(Args, Debug)]
pub(crate) struct MayStopCommand {
    /// Names of the nodes.
    #[arg(required = true, value_name = "NODE", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Their disks will be given up, so they must also hold no last copy.
    #[arg(long)]
    for_good: bool,
    /// Agree although the replicas of a state machine differ. A restart may lose their copies.
    #[arg(long)]
    allow_differing: bool,
    /// Ask again until they may, for --timeout or 10 minutes.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Serialize, Deserialize)]
struct StopAnswer {
    may_stop: bool,
    reasons: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Deserialize)]
struct VerdictAnswer {
    findings: Vec<Finding>,
}

impl MayStopCommand {
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (client, begun) = (Client::new(&self.connection)?, Instant::now());
        let wait = if self.wait { self.connection.timeout.unwrap_or(WAIT_TIMEOUT) } else { Duration::ZERO };
        let ask = || self.ask(&client, wait.saturating_sub(begun.elapsed()));
        let (mut answer, mut told) = (ask()?, Vec::new());
        while !answer.may_stop && begun.elapsed() + POLL_INTERVAL < wait {
            if answer.reasons != told {
                note(format_args!("waiting: {}", printable(&answer.reasons.join("; "))));
                told = answer.reasons;
            }
            std::thread::sleep(POLL_INTERVAL);
            answer = ask()?;
        }
        for warning in answer.warnings.iter().filter(|_| form == Form::People) {
            note(format_args!("warning: {}", printable(warning)));
        }
        let (nodes, when) = (self.nodes.join(", "), if self.for_good { "for good" } else { "now" });
        match form {
            Form::People if answer.may_stop => print(format!("{nodes} may stop {when}\n"))?,
            Form::People => answer.reasons.iter().try_for_each(|it| print(format!("{}\n", printable(it))))?,
            Form::Programs => print_json(&answer)?,
        }
        if answer.may_stop { Ok(()) } else { Err(Failure::new(format!("{nodes} must not stop {when}"))) }
    }

    /// The node that it asks may be restarting, so it tries for all the time that is `left` of a wait.
    fn ask(&self, client: &Client, left: Duration) -> Result<StopAnswer, Failure> {
        let path =
            Path::new("/status/may-stop").with("nodes", self.nodes.join(",")).with("for_good", self.for_good);
        let path = path.with("allow_differing", self.allow_differing);
        let time_limit =
            if self.wait { TimeLimit(left.max(3 * POLL_INTERVAL)) } else { TimeLimit::of(&self.connection) };
        let answer = client.call(&Request::read(path), time_limit)?;
        serde_json::from_slice(&answer.body).map_err(|_other| Failure::new(answer.error()))
    }
}

/// The problems of the cluster. `None` from a node without a cluster.
pub(crate) fn ask_findings(connection: &Connection) -> Result<Option<Vec<Finding>>, Failure> {
    let request = Request::read(Path::new("/status/verdict"));
    let answer = Client::new(connection)?.call(&request, TimeLimit::of(connection))?;
    match answer.status {
        200 => Ok(Some(serde_json::from_slice::<VerdictAnswer>(&answer.body).map_err(Failure::of)?.findings)),
        404 => Ok(None),
        _ => Err(Failure::new(answer.error())),
    }
}

/// Prints the findings for people, and fails if one of them needs an operator.
pub(crate) fn conclude(findings: &[Finding], form: Form) -> Result<(), Failure> {
    for finding in findings.iter().filter(|_| form == Form::People) {
        let prefix = if finding.needs_operator { "" } else { "note: " };
        print(format!("{prefix}{}\n", printable(&finding.to_string())))?;
    }
    let Some(worst) = findings.iter().find(|finding| finding.needs_operator) else { return Ok(()) };
    let sentence = match (&worst.advice, worst.nodes.first()) {
        (None, Some(node)) => format!("{node} has a problem with its {}", worst.service),
        _ => worst.what.clone(),
    };
    Err(Failure::new(printable(&sentence).to_string()))
}
