//! Downloads the backup of one map from the first running node that gives one.

use std::io::Read;
use std::path::Path as FilePath;
use std::thread;
use std::time::{Duration, Instant};

use synod::internal::storage::{BackupFault, BackupHeader, BackupReader};
use ureq::http::{Request, Response};
use ureq::{Agent, Body};

use super::destination::Destination;
use super::progress::{bar, reading};
use crate::connection::{Connection, Endpoint, Refusals, is_for_another_node};
use crate::failure::Failure;
use crate::output::note;

/// How long to go on asking without a node that gives anything, unless the options say otherwise.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// How long each node may take to write its snapshot before it answers, if there is so much time: who asks again has another one written.
const NODE_TIMEOUT: Duration = Duration::from_secs(60);
const NODE_TIMEOUT_LEAST: Duration = Duration::from_millis(100);
/// How much later than it should a node's answer may begin.
pub(super) const GRACE: Duration = Duration::from_millis(300);

/// Why one node gave no backup.
pub(super) enum BackupFailure {
    /// Another one, or the same one later, may.
    Passing(String),
    /// Only another one may.
    Elsewhere(String),
    /// No other attempt can do better.
    Final(Failure),
}

/// Asks the nodes in turn until one has given a whole backup; gives what it says of itself, and its length.
///
/// # Errors
/// When none did in time, or one refused.
pub(super) fn take(
    connection: &Connection,
    destination: &mut Destination,
) -> Result<(BackupHeader, u64), Failure> {
    let time_limit = connection.timeout.unwrap_or(TIMEOUT);
    let mut deadline = Instant::now() + time_limit;
    let (mut furthest, mut refusals) = (0, Refusals::default());
    for endpoint in connection.addr.0.iter().cycle() {
        let left = deadline.saturating_duration_since(Instant::now());
        let share = (left / connection.addr.0.len() as u32).max(NODE_TIMEOUT);
        let turn = left.clamp(NODE_TIMEOUT_LEAST, share);
        let agent = connection.downloader(turn + GRACE)?;
        match take_from(&agent, endpoint, turn, destination) {
            Ok(header) => return Ok((header, destination.length)),
            Err(BackupFailure::Final(failure)) => return Err(failure),
            Err(BackupFailure::Elsewhere(reason)) => refusals.add(endpoint, &connection.addr.0, &reason)?,
            Err(BackupFailure::Passing(reason)) => {
                let came = std::mem::take(&mut destination.length);
                if came > 0 {
                    note(format_args!("synod: {endpoint}: {reason}; asking the next node"));
                }
                // A node that always breaks off at the same place is not asked for ever.
                if came > furthest {
                    furthest = came;
                    deadline = Instant::now() + time_limit;
                }
                if Instant::now() + PAUSE >= deadline {
                    return Err(Failure::new(format!(
                        "no node gave a backup within {time_limit:?}, the last attempt at {endpoint} said: {reason}"
                    )));
                }
                thread::sleep(PAUSE);
            }
        }
    }
    Err(Failure::new("no address to ask"))
}

fn take_from(
    agent: &Agent,
    endpoint: &Endpoint,
    turn: Duration,
    destination: &mut Destination,
) -> Result<BackupHeader, BackupFailure> {
    let answer = accepted(ask(agent, endpoint, "/backup", turn)?, endpoint)?;
    let bar = bar(answer.body().content_length(), "taking the backup");
    let source = reading(answer.into_body().into_reader(), &bar);
    let taken = copy(source, destination, |copied, name| BackupReader::open(copied, name)?.verify());
    bar.finish_and_clear();
    taken
}

/// Sends the request for a backup, for which the node may take `turn`.
pub(super) fn ask(
    agent: &Agent,
    endpoint: &Endpoint,
    path: &str,
    turn: Duration,
) -> Result<Response<Body>, BackupFailure> {
    let request = Request::get(endpoint.url(path)).header("Synod-Timeout-Ms", turn.as_millis().to_string());
    let request = request
        .body(())
        .map_err(|error| BackupFailure::Final(Failure::new(format!("bad address {endpoint}: {error}"))))?;
    agent.run(request).map_err(|error| BackupFailure::Passing(error.to_string()))
}

/// Passes an answer on if it has a backup.
pub(super) fn accepted(
    mut answer: Response<Body>,
    endpoint: &Endpoint,
) -> Result<Response<Body>, BackupFailure> {
    let status = answer.status().as_u16();
    if status == 200 {
        return Ok(answer);
    }
    let body = answer.body_mut().read_to_string().unwrap_or_default();
    let said = serde_json::from_str::<serde_json::Value>(&body).ok();
    let said = said.as_ref().and_then(|json| json["error"].as_str()).unwrap_or(body.trim());
    Err(match status {
        _ if is_for_another_node(body.as_bytes()) => BackupFailure::Elsewhere(said.to_owned()),
        429 | 503 | 504 => BackupFailure::Passing(format!("{status} {said}")),
        _ => BackupFailure::Final(Failure::new(format!("{endpoint} refused with status {status}: {said}"))),
    })
}

/// Writes the bytes that `verify` reads to the destination.
pub(super) fn copy<T>(
    mut source: impl Read,
    destination: &mut Destination,
    verify: impl FnOnce(&mut dyn Read, &FilePath) -> Result<T, BackupFault>,
) -> Result<T, BackupFailure> {
    destination.copy(&mut source, verify).map_err(BackupFailure::Final)?.map_err(|fault| match fault {
        BackupFault::Version { .. } => BackupFailure::Final(Failure::of(fault)),
        // Damaged on the way or at that node: another one may do better.
        BackupFault::Read { source, .. } => BackupFailure::Passing(source.to_string()),
        _ => BackupFailure::Passing(fault.to_string()),
    })
}
