//! Taking a backup from whichever running node gives one.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path as FilePath;
use std::thread;
use std::time::{Duration, Instant};

use synod::storage::{BackupFault, BackupHeader, BackupReader};
use synod_app::cli::backup::{Target, bar, reading};
use ureq::Agent;
use ureq::http;

use crate::client::{Connection, Endpoint, Refusals, is_for_another_node};
use crate::failure::Failure;
use crate::output::note;

/// How long to go on asking without a node that gives anything, unless the options say otherwise.
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);
/// How long each node may take to write its snapshot before it answers, if there is so much time: who asks again has another one written.
const NODE_TIMEOUT: Duration = Duration::from_secs(60);
const NODE_TIMEOUT_LEAST: Duration = Duration::from_millis(100);
/// How much later than it should a node's answer may begin.
const GRACE: Duration = Duration::from_millis(300);

/// Why one node gave no backup.
enum BackupFailure {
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
pub(super) fn take(connection: &Connection, target: &Target) -> Result<(BackupHeader, u64), Failure> {
    let time_limit = connection.timeout.unwrap_or(TIMEOUT);
    let mut deadline = Instant::now() + time_limit;
    let (mut furthest, mut refusals) = (0, Refusals::default());
    for endpoint in connection.addr.0.iter().cycle() {
        let begun = target.begin()?;
        let left = deadline.saturating_duration_since(Instant::now());
        let share = (left / connection.addr.0.len() as u32).max(NODE_TIMEOUT);
        let turn = left.clamp(NODE_TIMEOUT_LEAST, share);
        let agent = connection.downloader(turn + GRACE)?;
        match take_from(&agent, endpoint, turn, begun, target.part()) {
            Ok(header) => return Ok((header, written(begun, target.part())?)),
            Err(BackupFailure::Final(failure)) => return Err(failure),
            Err(BackupFailure::Elsewhere(reason)) => refusals.add(endpoint, &connection.addr.0, &reason)?,
            Err(BackupFailure::Passing(reason)) => {
                let came = written(begun, target.part())?;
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
    file: &File,
    part: &FilePath,
) -> Result<BackupHeader, BackupFailure> {
    let turn = turn.as_millis().to_string();
    let request = http::Request::get(endpoint.url("/backup")).header("Synod-Timeout-Ms", turn);
    let request = request
        .body(())
        .map_err(|error| BackupFailure::Final(Failure::new(format!("bad address {endpoint}: {error}"))))?;
    let mut answer = agent.run(request).map_err(|error| BackupFailure::Passing(error.to_string()))?;
    let status = answer.status().as_u16();
    if status != 200 {
        let body = answer.body_mut().read_to_string().unwrap_or_default();
        let said = serde_json::from_str::<serde_json::Value>(&body).ok();
        let said = said.as_ref().and_then(|json| json["error"].as_str()).unwrap_or(body.trim());
        return Err(match status {
            _ if is_for_another_node(body.as_bytes()) => BackupFailure::Elsewhere(said.to_owned()),
            429 | 503 | 504 => BackupFailure::Passing(format!("{status} {said}")),
            _ => {
                BackupFailure::Final(Failure::new(format!("{endpoint} refused with status {status}: {said}")))
            }
        });
    }
    let bar = bar(answer.body().content_length(), "taking the backup");
    let mut unwritten = None;
    let copied = Copied { source: answer.into_body().into_reader(), file, unwritten: &mut unwritten };
    let taken = BackupReader::open(reading(copied, &bar), part).and_then(BackupReader::verify);
    bar.finish_and_clear();
    match (taken, unwritten) {
        (_, Some(error)) => Err(BackupFailure::Final(Failure::at(part, "write it", error))),
        (Ok(header), None) => Ok(header),
        // Damaged on the way or at that node: another one may do better.
        (Err(BackupFault::Read { source, .. }), None) => Err(BackupFailure::Passing(source.to_string())),
        (Err(fault @ BackupFault::Version { .. }), None) => {
            Err(BackupFailure::Final(Failure::new(fault.to_string())))
        }
        (Err(fault), None) => Err(BackupFailure::Passing(fault.to_string())),
    }
}

fn written(file: &File, part: &FilePath) -> Result<u64, Failure> {
    Ok(file.metadata().map_err(|error| Failure::at(part, "measure it", error))?.len())
}

/// What is read is in the file as well.
struct Copied<'a, R> {
    source: R,
    file: &'a File,
    unwritten: &'a mut Option<io::Error>,
}

impl<R: Read> Read for Copied<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.source.read(buffer)?;
        if let Err(error) = (&mut &*self.file).write_all(&buffer[..read]) {
            *self.unwritten = Some(error);
            return Err(io::Error::other("the file was not written"));
        }
        Ok(read)
    }
}
