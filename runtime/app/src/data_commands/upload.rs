//! Sends checked lines to a cluster in batches. They wait in temporary files, so a change of the user's file has no effect.

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use synod::internal::entities::ImportReport;
use synod_commands::backup::bar;
use synod_commands::connection::{Connection, Endpoint, is_for_another_node};
use synod_commands::failure::Failure;
use synod_commands::output::note;
use synod_commands::table::printable;
use ureq::Agent;

/// A batch ends with so many lines, or bytes.
const BATCH_MAX: (usize, usize) = (1_024, 2 << 20);
/// The same for the states that were refused for unique values. In one batch, they can take those from each other.
const EXCHANGE_MAX: (usize, usize) = (3_000, 4 << 20);
/// Maximum number of unanswered batches. They leave other callers room in the queue of one shard, which takes 4,096 calls.
const WINDOW: usize = 3;
/// How long a batch is repeated by default, and how long one request may take.
const TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(200);
/// The import stops when so many entities have refused a line.
const REFUSED_MAX: usize = 100_000;

pub(super) struct ImportUpload<'a> {
    sender: BatchSender<'a>,
    file: &'a Path,
    pub(super) written: u64,
    pub(super) unchanged: u64,
    pub(super) refused: u64,
    /// The number of lines that wait for the exchange, and their text as in the temporary files. `None` once that has begun.
    blocked: Option<(usize, String)>,
}

struct BatchSender<'a> {
    connection: &'a Connection,
    agent: Agent,
    path: String,
    /// A failure moves on to the next node. Requests that fail together count once.
    failures: AtomicUsize,
}

pub(super) fn spool_failure(error: io::Error) -> Failure {
    Failure::at(&std::env::temp_dir(), "keep the checked lines there (TMPDIR)", error)
}

impl<'a> ImportUpload<'a> {
    pub(super) fn new(connection: &'a Connection, path: String, file: &'a Path) -> Result<Self, Failure> {
        let agent = connection.agent_with_timeout(REQUEST_TIMEOUT + Duration::from_secs(2))?;
        let sender = BatchSender { connection, agent, path, failures: AtomicUsize::new(0) };
        Ok(Self { sender, file, written: 0, unchanged: 0, refused: 0, blocked: Some((0, String::new())) })
    }

    /// An entity that refuses its state gets none of its rows, which would mix with its own.
    pub(super) fn send_all(&mut self, [states, duplicates, rows]: [File; 3]) -> Result<(), Failure> {
        // A node that refuses the token closes the connection, and a long request would never read why.
        self.sender.post("").map_err(Failure::new)?;
        let mut refusing = self.send(states, "importing states", BATCH_MAX, &BTreeSet::new())?;
        let mut blocked = tempfile::tempfile().map_err(spool_failure)?;
        blocked.write_all(self.blocked.take().unwrap_or_default().1.as_bytes()).map_err(spool_failure)?;
        for (file, batch_max) in [(blocked, EXCHANGE_MAX), (duplicates, BATCH_MAX)] {
            refusing.append(&mut self.send(file, "importing states", batch_max, &BTreeSet::new())?);
        }
        self.send(rows, "importing rows", BATCH_MAX, &refusing).map(drop)
    }

    /// Gives the entities that have refused a line.
    fn send(
        &mut self,
        mut file: File,
        verb: &'static str,
        (lines_max, bytes_max): (usize, usize),
        skipped: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Failure> {
        let bar = bar(file.stream_position().ok(), verb);
        file.rewind().map_err(spool_failure)?;
        let (mut lines, mut refusing) = (BufReader::new(file).lines(), BTreeSet::new());
        let sender = &self.sender;
        thread::scope(|scope| -> Result<BTreeSet<String>, Failure> {
            let mut unanswered = VecDeque::new();
            while refusing.len() < REFUSED_MAX {
                let (mut body, mut places) = (String::new(), Vec::<(String, String)>::new());
                while places.len() < lines_max && body.len() < bytes_max {
                    let Some(line) = lines.next().transpose().map_err(spool_failure)? else { break };
                    let (number, rest) = line.split_once('\t').unwrap_or_default();
                    let (entity, json) = rest.split_once('\t').unwrap_or_default();
                    bar.inc(line.len() as u64 + 1);
                    if skipped.contains(entity) {
                        self.refused += 1;
                    } else {
                        body.extend([json, "\n"]);
                        places.push((number.to_owned(), entity.to_owned()));
                    }
                }
                if !places.is_empty() {
                    unanswered.push_back((scope.spawn(move || (sender.post(&body), body)), places));
                    if unanswered.len() < WINDOW {
                        continue;
                    }
                }
                let Some((request, places)) = unanswered.pop_front() else {
                    bar.finish_and_clear();
                    return Ok(refusing);
                };
                let (report, body) = request.join().expect("a request does not panic");
                let (report, sent) = (report.map_err(Failure::new)?, Vec::from_iter(body.lines()));
                self.written += report["written"].as_u64().unwrap_or_default();
                self.unchanged += report["unchanged"].as_u64().unwrap_or_default();
                for refusal in report["refused"].as_array().into_iter().flatten() {
                    let at = refusal[0].as_u64().unwrap_or(u64::MAX) as usize;
                    let reason = printable(refusal[1].as_str().unwrap_or_default());
                    let Some((number, entity)) = places.get(at) else {
                        self.refused += 1;
                        continue;
                    };
                    if let Some((count, text)) = &mut self.blocked
                        && reason.ends_with(ImportReport::TAKEN)
                        && *count < EXCHANGE_MAX.0
                        && text.len() < EXCHANGE_MAX.1
                    {
                        *count += 1;
                        text.extend([number.as_str(), "\t", entity.as_str(), "\t", sent[at], "\n"]);
                        continue;
                    }
                    self.refused += 1;
                    bar.suspend(|| note(format!("{}:{number}: {entity}: {reason}", self.file.display())));
                    refusing.insert(entity.clone());
                }
            }
            Err(Failure::new(format!(
                "the import is incomplete: it stops after refusals of {REFUSED_MAX} entities"
            )))
        })
    }
}

impl BatchSender<'_> {
    /// A batch can be repeated, because a line that is stored changes nothing.
    fn post(&self, body: &str) -> Result<Value, String> {
        let (nodes, until) =
            (&self.connection.addr.0, Instant::now() + self.connection.timeout.unwrap_or(TIMEOUT));
        loop {
            let failures = self.failures.load(Ordering::Relaxed);
            let node = &nodes[failures % nodes.len()];
            let (reason, is_passing) = match self.ask(node, body) {
                Ok((status, text)) => {
                    let answer: Value = serde_json::from_str(&text).unwrap_or_default();
                    if status == 200 && answer["refused"].is_array() {
                        return Ok(answer);
                    }
                    let reason =
                        format!("status {status}: {}", answer["error"].as_str().unwrap_or("no report"));
                    (reason, matches!(status, 408 | 429 | 502..=504) || is_for_another_node(text.as_bytes()))
                }
                Err(error) => (error.to_string(), true),
            };
            if !is_passing || Instant::now() >= until {
                let reason = printable(&reason);
                // Only the first request is empty.
                let end = if body.is_empty() {
                    "nothing is imported"
                } else {
                    "run the import again to complete it"
                };
                return Err(format!("{node}: {reason}; {end}"));
            }
            self.failures.fetch_max(failures + 1, Ordering::Relaxed);
            thread::sleep(PAUSE);
        }
    }

    fn ask(&self, node: &Endpoint, body: &str) -> Result<(u16, String), ureq::Error> {
        let request = self.agent.post(node.url(&self.path));
        let mut answer =
            request.header("Synod-Timeout-Ms", REQUEST_TIMEOUT.as_millis().to_string()).send(body)?;
        Ok((answer.status().as_u16(), answer.body_mut().read_to_string()?))
    }
}
