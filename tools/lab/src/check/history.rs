//! A history file: events of processes paired to operations, each key apart.
//!
//! After `info` a process may go on (Jepsen gives it a new number, other recorders do not): the operation stays open for ever.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;
use synod::protocols::sim::check::{Call, Model, Returned, Value};
use synod::protocols::sim::{Ending, Operation};
use synod::protocols::types::{ClientId, Timestamp};

use super::event::{EventKind, HistoryEvent};
use super::models;
use crate::failure::Failure;
use crate::text;

/// The exit code for a file that is no history (`EX_DATAERR`).
const DATA: u8 = 65;
/// The exit code for a file that cannot be read (`EX_IOERR`).
pub(super) const FILES: u8 = 74;

/// The operations of each key. The instants of an operation are the numbers of its lines.
#[derive(Debug, Default)]
pub(super) struct HistoryFile {
    file: PathBuf,
    pub(super) keys: BTreeMap<Value, Vec<Operation<Call, Returned>>>,
}

/// An operation that has not ended: where it stands, and what was asked.
struct PendingOperation {
    key: Value,
    place: usize,
    line: u64,
    f: Json,
    value: Json,
}

impl HistoryFile {
    /// Reads a file.
    ///
    /// # Errors
    /// When it cannot be read, or is no history of the model: names the file, the line and the reason.
    pub(super) fn read(file: &Path, model: Model) -> Result<Self, Failure> {
        let bytes = text::read(file).map_err(|failure| failure.with_code(FILES))?;
        let record = Self::parse(&bytes, model).map_err(|(line, reason)| fault(file, line, &reason))?;
        Ok(Self { file: file.to_owned(), ..record })
    }

    /// The failure that a line of the file causes.
    pub(super) fn blame(&self, line: u64, reason: &str) -> Failure {
        fault(&self.file, line, reason)
    }

    /// Reads the text of a file; the number of the line is beside the reason.
    pub(super) fn parse(bytes: &[u8], model: Model) -> Result<Self, (u64, String)> {
        let mut record = Self::default();
        let mut open: BTreeMap<i64, PendingOperation> = BTreeMap::new();
        let text = text::decode(bytes).map_err(|fault| (fault.line as u64, fault.reason))?;
        for (number, text) in (1u64..).zip(text.lines()) {
            let blame = |reason: String| (number, reason);
            if text.trim().is_empty() {
                continue;
            }
            let Some((process, line)) = HistoryEvent::read(text).map_err(blame)? else { continue };
            match (line.kind, open.remove(&process)) {
                (EventKind::Invoke, Some(earlier)) => {
                    return Err(blame(format!(
                        "process {process} asks although what it asked in line {} has not ended",
                        earlier.line
                    )));
                }
                (EventKind::Invoke, None) => {
                    let begun = record.invoke(model, process, number, line).map_err(blame)?;
                    open.insert(process, begun);
                }
                (EventKind::Ok | EventKind::Fail | EventKind::Info, None) => {
                    return Err(blame(format!("process {process} ends what it has not begun")));
                }
                (EventKind::Ok | EventKind::Fail | EventKind::Info, Some(begun)) => {
                    record.complete(model, &begun, number, &line).map_err(blame)?;
                }
            }
        }
        Ok(record)
    }

    /// How many operations there are.
    pub(super) fn operations(&self) -> usize {
        self.keys.values().map(Vec::len).sum()
    }

    fn invoke(
        &mut self,
        model: Model,
        process: i64,
        number: u64,
        line: HistoryEvent,
    ) -> Result<PendingOperation, String> {
        let action = models::call(model, &line.f, &line.value)?;
        models::check_numbers(&line.key)?;
        // A transaction names its registers itself: they are one object.
        let key = if model == Model::MultiRegister { Value::Nil } else { models::plain(&line.key) };
        let operations = self.keys.entry(key.clone()).or_default();
        let place = operations.len();
        operations.push(Operation {
            client: ClientId(process.cast_unsigned()),
            action,
            invoked: Timestamp(number),
            ending: Ending::Info,
            ended: Timestamp::NEVER,
        });
        Ok(PendingOperation { key, place, line: number, f: line.f, value: line.value })
    }

    fn complete(
        &mut self,
        model: Model,
        open: &PendingOperation,
        number: u64,
        line: &HistoryEvent,
    ) -> Result<(), String> {
        let asked = open.line;
        if line.f != open.f {
            return Err(format!("{} ends the {} of line {asked}", line.f, open.f));
        }
        if model != Model::MultiRegister && !line.key.is_null() && models::plain(&line.key) != open.key {
            return Err(format!("key {} ends what line {asked} asked of key {}", line.key, open.key));
        }
        let operation = self.keys.get_mut(&open.key).and_then(|operations| operations.get_mut(open.place));
        let operation = operation.expect("an open operation stands where it was put");
        // What a mutex answers beside "ok", a token perhaps, says nothing of who holds it.
        let tells = matches!(
            operation.action,
            Call::Read | Call::Dequeue | Call::Transact(_) | Call::Acquire | Call::Release
        );
        if line.kind == EventKind::Ok && !tells && !line.value.is_null() && line.value != open.value {
            return Err(format!(
                "value {} ends what line {asked} asked with value {}",
                line.value, open.value
            ));
        }
        (operation.ending, operation.ended) = match line.kind {
            EventKind::Ok => {
                let returned = models::returned(model, &operation.action, &line.value, &line.result)?;
                (Ending::Ok(returned), Timestamp(number))
            }
            EventKind::Fail => (Ending::Fail, Timestamp(number)),
            EventKind::Invoke | EventKind::Info => (Ending::Info, Timestamp::NEVER),
        };
        Ok(())
    }
}

/// The number of the process that asked, as the history has it: it may be below zero.
pub(super) fn process(operation: &Operation<Call, Returned>) -> i64 {
    operation.client.0.cast_signed()
}

/// The failure for a line that fits no history.
pub(super) fn fault(file: &Path, line: u64, reason: &str) -> Failure {
    Failure::new(format!("{}:{line}: {reason}", text::name(file))).with_code(DATA)
}
