//! The history of a run in JSON lines, as `synod check` reads it: operations, replies and faults in one order.

use std::fmt::Display;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::operation::{KeyOperation, Reply};
use crate::failure::Failure;

/// The exit code for a history that cannot be written (`EX_IOERR`).
const FILES: u8 = 74;

/// Writes the history; shared by all clients.
pub(super) struct Recorder {
    path: PathBuf,
    begun: Instant,
    state: Mutex<State>,
}

struct State {
    out: BufWriter<File>,
    fault: Option<String>,
    tally: OperationCounts,
    marks: Vec<RecoveryTimer>,
    last_ok: Instant,
}

/// How operations ended, and the longest time in which none ended well.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct OperationCounts {
    /// Answered.
    pub(super) ok: u64,
    /// Known not to have happened.
    pub(super) fail: u64,
    /// Of unknown outcome.
    pub(super) info: u64,
    /// The longest time without an answer.
    pub(super) silence: Duration,
}

/// A fault that waits for the first operation that is asked and answered after it.
struct RecoveryTimer {
    at: Instant,
    recovered: Option<Duration>,
}

/// Names a fault's mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RecoveryTimerId(usize);

/// An operation that was asked.
#[derive(Clone, Debug)]
pub(super) struct Invocation {
    process: u64,
    key: String,
    operation: KeyOperation,
    at: Instant,
}

impl Recorder {
    /// Begins a history in a file, in place of what was there.
    ///
    /// # Errors
    /// When the file cannot be written, or gives nothing back that was written to it.
    pub(super) fn create(path: &Path) -> Result<Self, Failure> {
        if path.exists() && !path.is_file() {
            return Err(unwritten(path, "it is no regular file"));
        }
        let file = File::create(path).map_err(|error| unwritten(path, error))?;
        let begun = Instant::now();
        let state = State {
            out: BufWriter::new(file),
            fault: None,
            tally: OperationCounts::default(),
            marks: Vec::new(),
            last_ok: begun,
        };
        Ok(Self { path: path.to_owned(), begun, state: Mutex::new(state) })
    }

    /// Notes that a process asks.
    pub(super) fn ask(&self, process: u64, key: &str, operation: KeyOperation) -> Invocation {
        let at = self.invoke(
            json!({ "process": process, "f": operation.name(), "key": key, "value": operation.value() }),
        );
        Invocation { process, key: key.to_owned(), operation, at }
    }

    /// Notes how it ended, and the version of the register that the answer tells.
    pub(super) fn end(&self, asked: Invocation, reply: &Reply, version: Option<u64>) {
        let Invocation { process, key, operation, at: since } = asked;
        let (kind, value) = match reply {
            Reply::Value(value) => ("ok", json!(value)),
            Reply::Done | Reply::Swapped(_) => ("ok", operation.value()),
            Reply::Nothing(_) => ("fail", operation.value()),
            Reply::Unknown(_) => ("info", operation.value()),
        };
        let mut line =
            json!({ "process": process, "type": kind, "f": operation.name(), "key": key, "value": value });
        match reply {
            Reply::Swapped(swapped) => line["result"] = json!(swapped),
            Reply::Nothing(why) | Reply::Unknown(why) => line["error"] = json!(why),
            Reply::Value(_) | Reply::Done => {}
        }
        if let Some(version) = version {
            line["version"] = json!(version);
        }
        self.complete(line, since);
    }

    /// Notes the beginning of an operation of any kind. `line` has all fields but its type and time.
    pub(super) fn invoke(&self, mut line: Json) -> Instant {
        let mut state = self.state.lock();
        let at = Instant::now();
        (line["type"], line["time"]) = (json!("invoke"), json!(self.nanos(at)));
        state.write(&line);
        at
    }

    /// Notes its end. `line` has all fields but its time.
    pub(super) fn complete(&self, mut line: Json, since: Instant) {
        let mut state = self.state.lock();
        let at = Instant::now();
        line["time"] = json!(self.nanos(at));
        state.write(&line);
        match line["type"].as_str() {
            Some("ok") => state.succeeded(since, at),
            Some("fail") => state.tally.fail += 1,
            _ => state.tally.info += 1,
        }
    }

    /// Notes what was done to the cluster.
    pub(super) fn note(&self, action: &str, words: &str) {
        let mut state = self.state.lock();
        let line = json!({
            "process": "nemesis", "type": "info", "f": action, "value": words, "time": self.nanos(Instant::now()),
        });
        state.write(&line);
    }

    /// From here on, the first operation that is asked and answered tells how long recovery took.
    pub(super) fn mark(&self) -> RecoveryTimerId {
        let mut state = self.state.lock();
        state.marks.push(RecoveryTimer { at: Instant::now(), recovered: None });
        RecoveryTimerId(state.marks.len() - 1)
    }

    /// How long it took after a mark; `None` when nothing was answered.
    pub(super) fn recovered(&self, mark: RecoveryTimerId) -> Option<Duration> {
        self.state.lock().marks[mark.0].recovered
    }

    /// How operations ended so far.
    pub(super) fn tally(&self) -> OperationCounts {
        self.state.lock().tally
    }

    /// Sees to it that the file has everything.
    ///
    /// # Errors
    /// When a line could not be written.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        let mut state = self.state.lock();
        let flushed = state.out.flush().map_err(|error| error.to_string());
        match state.fault.take().map_or(flushed, Err) {
            Ok(()) => Ok(()),
            Err(reason) => Err(unwritten(&self.path, reason)),
        }
    }

    /// Sees to it that the operations that were judged are those that were asked: so many were found in the file.
    ///
    /// # Errors
    /// When there are more or less.
    pub(super) fn vouch(&self, judged: usize) -> Result<(), Failure> {
        let OperationCounts { ok, fail, info, .. } = self.tally();
        let asked = ok + fail + info;
        if judged as u64 == asked {
            return Ok(());
        }
        Err(unwritten(&self.path, format!("operations written: {asked}, found again: {judged}")))
    }

    fn nanos(&self, at: Instant) -> u64 {
        u64::try_from(at.duration_since(self.begun).as_nanos()).unwrap_or(u64::MAX)
    }
}

impl State {
    fn write(&mut self, line: &Json) {
        if let Err(error) = writeln!(self.out, "{line}") {
            self.fault.get_or_insert(error.to_string());
        }
    }

    fn succeeded(&mut self, since: Instant, at: Instant) {
        self.tally.ok += 1;
        self.tally.silence = self.tally.silence.max(at - self.last_ok);
        self.last_ok = at;
        for mark in self.marks.iter_mut().filter(|mark| mark.recovered.is_none() && since >= mark.at) {
            mark.recovered = Some(at - mark.at);
        }
    }
}

fn unwritten(path: &Path, reason: impl Display) -> Failure {
    Failure::at(path, "write it", reason).with_code(FILES)
}

#[cfg(test)]
mod tests {
    use synod::protocols::sim::check::Model;

    use super::*;
    use crate::chaos::operation::SeenValue;
    use crate::check::{Limits, judge};

    fn record(operations: &[(u64, KeyOperation, Reply)]) -> u8 {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.jsonl");
        let recorder = Recorder::create(&path).unwrap();
        for (process, operation, reply) in operations {
            let asked = recorder.ask(*process, "x", *operation);
            recorder.note("kill", "node-1");
            recorder.end(asked, reply, None);
        }
        recorder.finish().unwrap();
        judge(&path, Model::CasRegister, Limits::default()).unwrap().code()
    }

    #[test]
    fn a_history_that_is_fine_is_judged_so() {
        let unknown = || Reply::Unknown("nobody answered".into());
        let seen = Some(SeenValue { value: 1, version: None });
        let code = record(&[
            (0, KeyOperation::Read, Reply::Value(None)),
            (0, KeyOperation::Write(1), Reply::Done),
            (1, KeyOperation::CompareAndSet(seen, 2), Reply::Swapped(true)),
            (1, KeyOperation::CompareAndSet(seen, 3), Reply::Swapped(false)),
            (2, KeyOperation::Write(4), unknown()),
            (0, KeyOperation::Read, Reply::Value(Some(2))),
            (0, KeyOperation::Write(9), Reply::Nothing("refused".into())),
            (0, KeyOperation::Read, Reply::Value(Some(4))),
            (0, KeyOperation::Delete, Reply::Done),
            (1, KeyOperation::Delete, Reply::Value(None)),
            (0, KeyOperation::CompareAndSet(None, 5), Reply::Swapped(true)),
        ]);
        assert_eq!(code, 0);
    }

    #[test]
    fn a_stale_read_and_a_lost_write_are_found() {
        let stale = [
            (0, KeyOperation::Write(1), Reply::Done),
            (0, KeyOperation::Write(2), Reply::Done),
            (1, KeyOperation::Read, Reply::Value(Some(1))),
        ];
        assert_eq!(record(&stale), 1);
        let lost = [(0, KeyOperation::Write(1), Reply::Done), (1, KeyOperation::Read, Reply::Value(None))];
        assert_eq!(record(&lost), 1);
        let twice = [
            (0, KeyOperation::Write(1), Reply::Done),
            (1, KeyOperation::Write(2), Reply::Done),
            (1, KeyOperation::Read, Reply::Value(Some(2))),
            (1, KeyOperation::Read, Reply::Value(Some(1))),
        ];
        assert_eq!(record(&twice), 1, "a retry that took effect again");
        let refused = [
            (0, KeyOperation::Write(1), Reply::Nothing("no".into())),
            (1, KeyOperation::Read, Reply::Value(Some(1))),
        ];
        assert_eq!(record(&refused), 1, "what was said not to have happened");
    }

    #[test]
    fn a_history_is_read_as_it_was_written_or_there_is_no_verdict() {
        let refusal = Recorder::create(Path::new("/dev/null")).err().unwrap();
        assert_eq!(
            (refusal.to_string(), refusal.code()),
            ("/dev/null: cannot write it: it is no regular file".into(), FILES)
        );
        let directory = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(&directory.path().join("h")).unwrap();
        let asked = recorder.ask(0, "x", KeyOperation::Read);
        recorder.end(asked, &Reply::Value(None), None);
        assert_eq!(recorder.vouch(1), Ok(()));
        assert!(
            recorder.vouch(0).unwrap_err().to_string().ends_with("operations written: 1, found again: 0")
        );
    }

    #[test]
    fn recovery_counts_operations_that_were_asked_after_the_fault() {
        let directory = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(&directory.path().join("h")).unwrap();
        let before = recorder.ask(0, "x", KeyOperation::Write(1));
        let mark = recorder.mark();
        recorder.end(before, &Reply::Done, None);
        assert_eq!(recorder.recovered(mark), None);
        let after = recorder.ask(0, "x", KeyOperation::Write(2));
        recorder.end(after, &Reply::Done, None);
        assert!(recorder.recovered(mark).is_some());
        assert_eq!((recorder.tally().ok, recorder.tally().info), (2, 0));
    }
}
