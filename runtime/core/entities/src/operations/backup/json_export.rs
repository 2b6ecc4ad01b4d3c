//! Writes the states, rows and histories of a backup as lines of JSON, by the program's types. It counts all else that entities have stored.

use std::any::Any;
use std::cell::OnceCell;
use std::io::{self, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::{Map, Value};
use synod_actors::actor::number_of;
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::json::untyped::json_of;
use synod_wire::{Input, ProgramValue, StoredJson, decode};

use crate::features::history::layout::StoredEvent;
use crate::messages::history::HISTORY_EXPIRY;
use crate::messages::transactions::REQUEST_BYTES_MAX;
use crate::model::collections::conversion::converted_row;
use crate::model::collections::stored_form::{row_key, split_row_key};
use crate::model::entity::{EVENT_BYTES_MAX, EntityTurn};
use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::state_version::untagged;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::naming::keys::json::key_to_json;
use crate::naming::pool::PoolName;
use crate::operations::backup::seen_values::SeenValues;
use crate::operations::backup::walk::{BackupItem, BackupRow, walk_backup};
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::{EXPIRE, SideRecord, entity_of};
use crate::persistence::tombstones::erased_entity;

const EXAMPLES_MAX: usize = 10;
/// Ends the name of a missing item that does not belong to entities, and so is no loss for an import.
pub(crate) const BESIDE_ENTITIES: &str = " (outside entities)";
const UNKNOWN_KIND: &str = "this program lacks the kind";

/// The entities that an export has. The default is all.
#[derive(Debug, Default)]
pub struct ExportFilter {
    kinds: Vec<String>,
    from: Option<String>,
    before: Option<String>,
    skips_events: bool,
    /// The number of events that each saved state replaces, sorted by the hash of its entity. Without them, no line has an event number.
    counts: Option<Vec<([u8; 16], u64)>>,
}

/// What an export has, and what it lacks.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct ExportReport {
    /// The number of lines with a state.
    pub states: u64,
    /// The same for rows.
    pub rows: u64,
    /// The same for the events of histories.
    pub events: u64,
    /// The same for the states of state machines.
    pub machines: u64,
    /// A count for each sort of item that no line has.
    pub left_out: Map<String, Value>,
    /// The first items that the program cannot read, each with the reason.
    pub failures: Vec<String>,
    /// The first entities with a state or row that an import would refuse, or read as another value.
    pub inexact: Vec<String>,
    /// A sentence for each of the first entities that share a unique value with another.
    pub duplicates: Vec<String>,
    /// A sentence for each of the first entities whose state an import would refuse for an index or a unique value.
    pub refused: Vec<String>,
}

struct JsonExport<'a> {
    kinds: &'a Kinds,
    filter: &'a ExportFilter,
    out: &'a mut dyn Write,
    line: Vec<u8>,
    write_error: &'a OnceCell<io::Error>,
    report: ExportReport,
    unique_values: SeenValues,
}

/// A backup that fails once the output has, which ends the walk.
struct ExportSource<'a> {
    backup: &'a mut dyn Read,
    write_error: &'a OnceCell<io::Error>,
}

impl Read for ExportSource<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.write_error.get().is_some() {
            return Err(io::ErrorKind::Other.into());
        }
        self.backup.read(buffer)
    }
}

impl ExportFilter {
    /// These kinds, or all if there are none. Ids compare by their bytes.
    #[must_use]
    pub const fn new(kinds: Vec<String>, from: Option<String>, before: Option<String>) -> Self {
        Self { kinds, from, before, skips_events: false, counts: None }
    }

    /// The state and rows of one entity, without its history.
    #[must_use]
    pub fn of_entity(kind: &str, id: &str) -> Self {
        let (from, before) = (Some(id.to_owned()), Some(format!("{id}\0")));
        Self { kinds: vec![kind.to_owned()], from, before, skips_events: true, counts: None }
    }

    /// Whether it selects nothing, so that the export also has the data outside entities.
    #[must_use]
    pub const fn is_whole(&self) -> bool {
        self.kinds.is_empty() && self.from.is_none() && self.before.is_none()
    }

    fn has_id(&self, id: &str) -> bool {
        self.from.as_deref().is_none_or(|from| from <= id)
            && self.before.as_deref().is_none_or(|before| id < before)
    }

    fn has_kind(&self, kinds: &Kinds, kind: &str) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|it| kinds.stored_name(it) == kind)
    }

    fn event_number(&self, entity: &str, record: &EntityRecord) -> Option<u64> {
        let (counts, hash) = (self.counts.as_ref()?, hash_of(entity));
        let saved = counts.binary_search_by(|it| it.0.cmp(&hash)).map_or(0, |at| counts[at].1);
        Some(saved + u64::from(record.unsaved().0))
    }
}

impl ExportReport {
    /// Writes the first line of an export, the lines of `write`, and the last line.
    ///
    /// # Errors
    /// `write` or `out` fails.
    #[doc(hidden)]
    pub fn enclose(
        out: &mut dyn Write,
        write: &mut dyn FnMut(&mut dyn Write) -> io::Result<Self>,
    ) -> io::Result<Self> {
        writeln!(out, r#"{{"export":"begin"}}"#)?;
        let report = write(out)?;
        writeln!(out, r#"{{"export":"end","left_out":{}}}"#, Value::Object(report.left_out.clone()))?;
        out.flush().map(|()| report)
    }

    pub fn fail(&mut self, example: String) {
        self.leave_out("unreadable items", 1);
        if self.failures.len() < EXAMPLES_MAX {
            self.failures.push(example);
        }
    }

    pub fn leave_out_beside(&mut self, what: &str, count: u64) {
        self.leave_out(&format!("{what}{BESIDE_ENTITIES}"), count);
    }

    fn leave_out(&mut self, what: &str, count: u64) {
        let sum = self.left_out.entry(what).or_insert(Value::Null);
        *sum = Value::from(sum.as_u64().unwrap_or_default() + count);
    }
}

impl Kinds {
    /// Exports a pool from the backup of a whole cluster. `path` names the backup in errors. Blocks.
    ///
    /// # Errors
    /// The filter has an unknown kind, the backup is damaged, or `out` fails.
    #[doc(hidden)]
    pub fn export_backup(
        &self,
        pool: &str,
        (backup, path): (&mut dyn Read, &Path),
        filter: &ExportFilter,
        out: &mut dyn Write,
    ) -> io::Result<ExportReport> {
        self.check_filter(filter)?;
        ExportReport::enclose(out, &mut |out| self.export_lines(pool, (&mut *backup, path), filter, out))
    }

    /// Lets the exports with this filter have event numbers. It takes a pass of its own, because a count may follow its state. Blocks.
    ///
    /// # Errors
    /// The backup is damaged.
    #[doc(hidden)]
    pub fn count_events(
        &self,
        pool: &str,
        backup: (&mut dyn Read, &Path),
        filter: &mut ExportFilter,
    ) -> io::Result<()> {
        let mut counts = Vec::new();
        let walked = walk_backup(backup, &PoolName::new(pool), &mut |item| {
            if let BackupItem::Count(entity, count) = item
                && filter.has_kind(self, kind_of(entity))
                && filter.has_id(id_of(entity))
            {
                counts.push((hash_of(entity), count));
            }
        });
        counts.sort_unstable();
        filter.counts = Some(counts);
        walked.map_err(io::Error::other)
    }

    /// Call it before the first line of an export.
    ///
    /// # Errors
    /// The filter has an unknown kind.
    #[doc(hidden)]
    pub fn check_filter(&self, filter: &ExportFilter) -> io::Result<()> {
        match filter.kinds.iter().find(|kind| self.find(self.stored_name(kind)).is_none()) {
            Some(kind) => Err(io::Error::other(format!("{UNKNOWN_KIND} {kind:?}"))),
            None => Ok(()),
        }
    }

    /// As [`Kinds::export_backup`], without the first and the last line.
    ///
    /// # Errors
    /// The backup is damaged, or `out` fails.
    #[doc(hidden)]
    pub fn export_lines(
        &self,
        pool: &str,
        (backup, path): (&mut dyn Read, &Path),
        filter: &ExportFilter,
        out: &mut dyn Write,
    ) -> io::Result<ExportReport> {
        let (write_error, report) = (OnceCell::new(), ExportReport::default());
        let source: &mut dyn Read = &mut ExportSource { backup, write_error: &write_error };
        let mut export = JsonExport {
            kinds: self,
            filter,
            out: &mut *out,
            line: Vec::new(),
            write_error: &write_error,
            report,
            unique_values: SeenValues::default(),
        };
        let walked = walk_backup((source, path), &PoolName::new(pool), &mut |item| export.visit(item));
        let report = export.report;
        write_error.into_inner().map_or(walked.map_err(io::Error::other), Err)?;
        Ok(report)
    }
}

impl JsonExport<'_> {
    fn visit(&mut self, item: BackupItem<'_>) {
        if self.write_error.get().is_some() {
            return;
        }
        match item {
            BackupItem::Schemas(text) => self.compare_schemas(text),
            BackupItem::Row(row) => self.attempt(row.entity, &|export| export.row(row)),
            BackupItem::Event(..) if self.filter.skips_events => {}
            BackupItem::Event(entity, number, row) => {
                self.attempt(entity, &|export| export.event(entity, number, row));
            }
            BackupItem::Entity(name, record) => {
                match UniqueDefinition::all(&self.kinds.settings).iter().find(|it| it.name == kind_of(name)) {
                    // An import claims it again.
                    Some(unique) if unique.method.is_some() => {}
                    Some(unique) if self.has_kind(unique.owner_kind) && !self.has(name) => {
                        self.leave_out("claims of unique values");
                    }
                    Some(_) | None => self.attempt(name, &|export| export.state(name, &record)),
                }
            }
            BackupItem::Count(..) => {}
            BackupItem::Workflow(name, _) => self.leave_out_of(name.entity(), "open workflows"),
            BackupItem::Message(message) | BackupItem::Reminder(message)
                if [number_of(EXPIRE), HISTORY_EXPIRY].contains(&message.message) => {}
            BackupItem::Message(message) => self.leave_out_of(&message.to, "sends"),
            BackupItem::Reminder(message) => self.leave_out_of(&message.to, "reminders"),
            BackupItem::Intent => self.leave_out("parts of open transactions"),
            BackupItem::Other(name) => {
                if let Some(entity) = erased_entity(name) {
                    self.leave_out_of(entity, "erasures");
                }
                for (side, what) in [
                    (SideRecord::Answer, "idempotency keys"),
                    (SideRecord::Ended, "results of workflows"),
                    (SideRecord::Uses, "used ids of workflows"),
                ] {
                    if name.starts_with(side.prefix()) {
                        self.leave_out_of(entity_of(name), what);
                    }
                }
            }
        }
    }

    /// A type may read a value without an error, and still misread it.
    fn compare_schemas(&mut self, text: &[u8]) {
        let differences = str::from_utf8(text).ok().and_then(|text| self.kinds.schema_differences(text));
        for difference in differences.unwrap_or_default() {
            if difference.may_misread() && self.has_kind(kind_of(&difference.path)) {
                self.report.fail(difference.to_string());
            }
        }
    }

    fn attempt(&mut self, entity: &str, write: &dyn Fn(&mut Self) -> Result<(), String>) {
        if !self.has(entity) {
            return;
        }
        let result = catch_unwind(AssertUnwindSafe(|| write(self)));
        if let Err(reason) = result.unwrap_or_else(|_| Err("its code panicked".to_owned())) {
            self.report.fail(format!("{entity}: {reason:.300}"));
        }
    }

    fn state(&mut self, name: &str, record: &EntityRecord) -> Result<(), String> {
        let entity = self.kinds.find(kind_of(name)).ok_or(UNKNOWN_KIND)?.wake(Some(record))?;
        let kind = DeclaredKind::find(&self.kinds.settings, kind_of(name)).ok_or(UNKNOWN_KIND)?;
        let json = kind.present_version().1.json;
        let state =
            entity.encoded().and_then(|it| json.decoded(&it)).ok_or("its state does not read back")?;
        // An imported state without a number counts as one event.
        let fields = match self.filter.event_number(name, record) {
            None | Some(1) => r#""state""#.to_owned(),
            Some(number) => format!(r#""event_number":{number},"state""#),
        };
        self.write(name, &fields, &*state, entity.unknown())?;
        self.check_unique(name, &*state);
        self.check_keys(name, &*state);
        self.check_exact(name, json, &*state);
        self.report.states += 1;
        Ok(())
    }

    fn row(&mut self, row: BackupRow<'_>) -> Result<(), String> {
        let BackupRow { entity, mut collection, key, value } = row;
        let settings = &self.kinds.settings;
        let kind = DeclaredKind::find(settings, kind_of(entity)).ok_or(UNKNOWN_KIND)?;
        let mut row = (row_key(entity, collection, key), Bytes::copy_from_slice(value));
        for step in DeclaredKind::conversions_of(settings, kind_of(entity)) {
            if step.source.name == collection {
                let mut turn = EntityTurn::new(entity.into(), UNIX_EPOCH, settings.clone());
                row =
                    converted_row(&mut turn, step, &row).map_err(|(_, reason)| reason.unwrap_or_default())?;
                collection = step.target.name;
            }
        }
        let stored_key = split_row_key(&row.0).unwrap_or_default().1;
        let reads = kind
            .definitions_of(collection)
            .map(|it| (it.read)(stored_key, &row.1, kind.removed_names()).map(|read| (it.json, read)));
        let (json, (value, unknown)) = match reads.reduce(Result::or) {
            Some(read) => read.map_err(|reason| format!("the collection {collection:?}: {reason}"))?,
            None if kind.has_removed(collection) => return Ok(()),
            None => {
                return Err(format!("name the collection {collection:?} in `collections(…)` of #[entity]"));
            }
        };
        let key = key_to_json(stored_key).map_err(|error| error.to_string())?;
        let fields = format!(r#""collection":"{collection}","key":{key},"value""#);
        self.write(entity, &fields, &*value, unknown.as_deref())?;
        // An import takes the first type of the collection that reads the line.
        let imported = kind.definitions_of(collection).nth(1).and_then(|_| {
            let written = Input::from_value(&StoredJson::write(&*value)?.0).ok()?;
            kind.definitions_of(collection).find(|it| {
                (it.normal_key)(stored_key).is_ok()
                    && it.json.read("", &mut written.clone(), kind.removed_names()).is_ok()
            })
        });
        self.check_exact(entity, imported.map_or(json, |it| it.json), &*value);
        self.report.rows += 1;
        Ok(())
    }

    fn event(&mut self, entity: &str, number: u64, row: &[u8]) -> Result<(), String> {
        let unreadable = |_| format!("its event {number} cannot be read");
        let kind = DeclaredKind::find(&self.kinds.settings, kind_of(entity)).ok_or(UNKNOWN_KIND)?;
        let StoredEvent { time_ms, message, caller, event } =
            decode::<StoredEvent>(row, usize::MAX).map_err(unreadable)?;
        // A history outlives the variants of its events.
        let (name, value) = match (kind.present_version().1.read_event)(&event) {
            Some(typed) => ("event", typed),
            None => (
                "stored_event",
                Box::new(json_of(untagged(&event).1).map_err(unreadable)?) as Box<dyn ProgramValue>,
            ),
        };
        let (message, caller) = (Value::from(message), Value::from(caller));
        let fields = format!(
            r#""number":{number},"time_ms":{time_ms},"message":{message},"caller":{caller},"{name}""#
        );
        self.write(entity, &fields, &*value, None)?;
        self.report.events += 1;
        Ok(())
    }

    /// `fields` end with the name of the value. `unknown` is a stored field that it lacks.
    fn write(
        &mut self,
        entity: &str,
        fields: &str,
        value: &dyn ProgramValue,
        unknown: Option<&str>,
    ) -> Result<(), String> {
        let line = &mut self.line;
        line.clear();
        for text in [r#"{"kind":""#, kind_of(entity), r#"","id":"#] {
            line.extend_from_slice(text.as_bytes());
        }
        serde_json::to_writer(&mut *line, id_of(entity)).map_err(|error| error.to_string())?;
        for text in [",", fields, ":"] {
            line.extend_from_slice(text.as_bytes());
        }
        let has_hollow = StoredJson::append(value, line).ok_or("its type writes no JSON")?;
        line.extend_from_slice(b"}\n");
        if has_hollow {
            self.leave_out("differences between Some(None) and None");
        }
        if unknown.is_some() {
            self.leave_out("stored fields that this program lacks");
        }
        if let Err(error) = self.out.write_all(&self.line) {
            self.write_error.get_or_init(|| error);
        }
        Ok(())
    }

    fn check_exact(&mut self, entity: &str, json: StoredJson, value: &dyn ProgramValue) {
        if json.is_exact(value, EVENT_BYTES_MAX) {
            return;
        }
        self.leave_out("exact forms of values");
        let named = &mut self.report.inexact;
        if named.len() < EXAMPLES_MAX && !named.iter().any(|it| it == entity) {
            named.push(entity.to_owned());
        }
    }

    fn check_keys(&mut self, entity: &str, state: &dyn Any) {
        let mut reasons = Vec::new();
        for index in self.kinds.indexes(kind_of(entity)) {
            reasons.extend(index.keys_of(state).err().map(|(_, reason)| reason));
        }
        for unique in UniqueDefinition::declared(&self.kinds.settings, entity) {
            match unique.value_of(state) {
                Err(_) => reasons.push(format!("its unique value {} panicked", unique.name)),
                Ok(Some(_)) if self.line.len() > REQUEST_BYTES_MAX => {
                    reasons.push("a line with a unique value may have at most 256 KiB".to_owned());
                }
                Ok(_) => {}
            }
        }
        if let Some(reason) = reasons.first().filter(|_| self.report.refused.len() < EXAMPLES_MAX) {
            self.report.refused.push(format!("an import would refuse {entity}: {reason}"));
        }
    }

    fn check_unique(&mut self, entity: &str, state: &dyn Any) {
        for unique in UniqueDefinition::declared(&self.kinds.settings, entity) {
            if let Ok(Some(value)) = unique.value_of(state)
                && !self.unique_values.insert(unique.name, value.as_bytes())
                && self.report.duplicates.len() < EXAMPLES_MAX
            {
                self.report.duplicates.push(format!(
                    "{entity} shares its unique value {} with another entity, so an import needs --allow-duplicates",
                    unique.name
                ));
            }
        }
    }

    fn has(&self, entity: &str) -> bool {
        self.has_kind(kind_of(entity)) && self.filter.has_id(id_of(entity))
    }

    fn has_kind(&self, kind: &str) -> bool {
        self.filter.has_kind(self.kinds, kind)
    }

    fn leave_out_of(&mut self, entity: &str, what: &str) {
        if self.has(entity) {
            self.leave_out(what);
        }
    }

    fn leave_out(&mut self, what: &str) {
        self.report.leave_out(what, 1);
    }
}

fn hash_of(entity: &str) -> [u8; 16] {
    *digest(&SHA256, entity.as_bytes()).as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}
