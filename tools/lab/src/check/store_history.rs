//! Reads the history of a store, whose reads may return siblings. The instants of an operation are the numbers of its lines.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use synod::protocols::sim::OperationId;
use synod::protocols::store::invariants::{Resolution, StoreAccess, StoreHistory};
use synod::protocols::types::{ClientId, Timestamp};

use super::event::{EventKind, HistoryEvent};
use super::models;
use crate::table::{printable, shortened};
use crate::text;

/// A history with numbers in place of its keys and values.
pub(super) struct StoreFile {
    pub(super) history: StoreHistory,
    /// Siblings if any read returns a list.
    pub(super) resolution: Resolution,
    /// The last line of each operation.
    pub(super) events: Vec<HistoryEvent>,
    numbers: BTreeMap<String, u64>,
}

impl StoreFile {
    /// Reads the text of a file; the number of the line is beside the reason.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, (u64, String)> {
        let (history, resolution) = (StoreHistory::default(), Resolution::LastWriterWins);
        let mut file = Self { history, resolution, events: Vec::new(), numbers: BTreeMap::new() };
        let mut open = BTreeMap::new();
        let text = text::decode(bytes).map_err(|fault| (fault.line as u64, fault.reason))?;
        for (line, text) in (1u64..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty()) {
            let blame = |reason: String| (line, reason);
            let Some((process, event)) = HistoryEvent::read(text).map_err(blame)? else { continue };
            match (event.kind, open.remove(&process)) {
                (EventKind::Invoke, None) => {
                    let (client, access) =
                        (ClientId(process.cast_unsigned()), file.access(&event).map_err(blame)?);
                    open.insert(
                        process,
                        (file.history.invoke(Timestamp(line), client, access), file.events.len()),
                    );
                    file.events.push(event);
                }
                (EventKind::Invoke, Some((earlier, _))) => {
                    let asked = file.history.operation(earlier).invoked;
                    return Err(blame(format!(
                        "process {process} asks although what it asked in line {asked} has not ended"
                    )));
                }
                (_, None) => return Err(blame(format!("process {process} ends what it has not begun"))),
                (_, Some(begun)) => file.complete(begun, line, event).map_err(blame)?,
            }
        }
        Ok(file)
    }

    /// An operation in words, without its line.
    pub(super) fn describe(&self, position: usize) -> String {
        let (event, operation) = (&self.events[position], &self.history.operations()[position]);
        let short = |json: &Json| shortened(&printable(&json.to_string()), 60);
        let (process, key, value) =
            (operation.client.0.cast_signed(), short(&event.key), short(&event.value));
        match operation.action {
            StoreAccess::Write { .. } => format!("process {process} writes {value} to key {key}"),
            StoreAccess::Delete { .. } => format!("process {process} deletes key {key}"),
            _ => format!("process {process} reads {value} from key {key}"),
        }
    }

    fn access(&mut self, event: &HistoryEvent) -> Result<StoreAccess, String> {
        let key = self.number(&event.key)?;
        let replaces = self.values(&event.replaces)?;
        match (event.f.as_str(), &event.value) {
            (Some("read"), _) if event.is_final == true => Ok(StoreAccess::FinalRead { key }),
            (Some("read"), _) => Ok(StoreAccess::Read { key }),
            (Some("write"), Json::Null) => Ok(StoreAccess::Delete { key, replaces }),
            (Some("write"), Json::Array(_)) => {
                Err("a written value cannot be a list, because reads list siblings".into())
            }
            (Some("write"), value) => Ok(StoreAccess::Write { key, value: self.number(value)?, replaces }),
            _ => Err(format!("f {} is neither \"read\" nor \"write\"", event.f)),
        }
    }

    fn complete(
        &mut self,
        (id, position): (OperationId, usize),
        line: u64,
        event: HistoryEvent,
    ) -> Result<(), String> {
        let (asked, operation) = (&self.events[position], self.history.operation(id));
        let (at, is_read) = (operation.invoked, operation.action.is_read());
        if event.f != asked.f {
            return Err(format!("{} ends the {} of line {at}", event.f, asked.f));
        }
        if !event.key.is_null() && event.key != asked.key {
            return Err(format!("key {} ends what line {at} asked of key {}", event.key, asked.key));
        }
        match event.kind {
            EventKind::Ok if is_read => {
                if event.value.is_array() {
                    self.resolution = Resolution::Siblings;
                }
                let values = self.values(&event.value)?;
                self.history.succeed(Timestamp(line), id, values);
                self.events[position].value = event.value;
            }
            EventKind::Ok if !event.value.is_null() && event.value != asked.value => {
                return Err(format!(
                    "value {} ends what line {at} asked with value {}",
                    event.value, asked.value
                ));
            }
            EventKind::Ok => self.history.succeed(Timestamp(line), id, Vec::new()),
            EventKind::Fail => self.history.fail(Timestamp(line), id),
            EventKind::Invoke | EventKind::Info => {}
        }
        Ok(())
    }

    fn values(&mut self, json: &Json) -> Result<Vec<u64>, String> {
        match json {
            Json::Null => Ok(Vec::new()),
            Json::Array(values) => values.iter().map(|value| self.number(value)).collect(),
            value => Ok(vec![self.number(value)?]),
        }
    }

    fn number(&mut self, json: &Json) -> Result<u64, String> {
        models::check_numbers(json)?;
        let next = self.numbers.len() as u64;
        Ok(*self.numbers.entry(json.to_string()).or_insert(next))
    }
}
