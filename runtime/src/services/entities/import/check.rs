//! Checks the lines of a file with the program's types, before any of them is sent. It needs no node.

use std::any::Any;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::Value;

use crate::services::entities::backup::json_export::BESIDE_ENTITIES;
use crate::services::entities::history::declaration::{BASE_WARNING, DeclaredHistory};
use crate::services::entities::import::line::{LineTarget, entity_of_line, parse_line, read_line};
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::kinds::unique_definition::UniqueDefinition;
use crate::services::entities::name::kind_of;

/// Maximum number of kept ids, keys and unique values. Further ones are compared only with these.
const SEEN_MAX: usize = 4_000_000;
/// Maximum number of items outside entities that a warning names.
const SKIPPED_MAX: usize = 100;
const CUT_OFF: &str = "the export is cut off: its last line is missing";

/// The check of one file.
pub struct ImportCheck<'a> {
    kinds: &'a Kinds,
    seen: BTreeSet<u64>,
    /// Whether an export has begun and not ended.
    is_open: bool,
    left_out: Vec<String>,
    /// The number of lines from histories.
    events: u64,
    /// For the user, if the lines so far may replace states.
    pub overwrite_warning: Option<&'static str>,
    /// For the user: the data outside entities that the lines so far have or name. No import carries it.
    pub skipped: Vec<String>,
}

/// A line that the program's types accept.
#[derive(Debug)]
#[non_exhaustive]
pub struct CheckedLine {
    /// `kind/id`.
    pub entity: String,
    /// Otherwise it has a state.
    pub is_row: bool,
    /// Its JSON, with the stored name of its kind.
    pub text: String,
}

impl<'a> ImportCheck<'a> {
    /// Begins a file.
    #[must_use]
    pub fn new(kinds: &'a Kinds) -> Self {
        Self {
            kinds,
            seen: BTreeSet::new(),
            is_open: false,
            left_out: Vec::new(),
            events: 0,
            overwrite_warning: None,
            skipped: Vec::new(),
        }
    }

    /// Takes the next line. `None` for the first and the last one of an export, and for an event or a state machine, which no import carries.
    ///
    /// # Errors
    /// The field and the cause.
    pub fn line(&mut self, text: &str) -> Result<Option<CheckedLine>, String> {
        let (kinds, mut line) = (self.kinds, parse_line(text)?);
        if line.get("kind").is_none() && line.get("export").is_some() {
            return self.boundary(&line).map(|()| None);
        }
        if let (None, Some(machine)) = (line.get("kind"), line["machine"].as_str()) {
            self.skip(format!("the state machine {machine}"));
            return Ok(None);
        }
        let has = |field: &str| line.get(field).is_some();
        if (has("event") || has("stored_event")) && has("number") && !has("state") && !has("collection") {
            self.events += 1;
            return Ok(None);
        }
        if let Some(kind) = line["kind"].as_str().map(|kind| kinds.stored_name(kind).to_owned()) {
            line["kind"] = kind.into();
        }
        let entity = entity_of_line(&line)?;
        let (target, value) = read_line(&kinds.settings, &entity, &line)?;
        match &target {
            LineTarget::Row(_, key) => self.add("key", key)?,
            LineTarget::State(_) => self.check_state(&entity, &*value.typed)?,
        }
        Ok(Some(CheckedLine {
            entity,
            is_row: matches!(target, LineTarget::Row(..)),
            text: serde_json::to_string(&line).map_err(|error| error.to_string())?,
        }))
    }

    /// Gives what an import of the file would lose, such as `open workflows: 2`.
    ///
    /// # Errors
    /// The file is cut off.
    pub fn finish(mut self) -> Result<Vec<String>, String> {
        if self.events > 0 {
            self.left_out.push(format!("events of histories: {}", self.events));
        }
        if self.is_open { Err(CUT_OFF.to_owned()) } else { Ok(self.left_out) }
    }

    fn boundary(&mut self, line: &Value) -> Result<(), String> {
        match line["export"].as_str() {
            Some("begin") if self.is_open => return Err(CUT_OFF.to_owned()),
            Some("begin") => self.is_open = true,
            Some("end") => self.is_open = false,
            _ => return Err("a later release wrote the export".to_owned()),
        }
        for (what, count) in line["left_out"].as_object().into_iter().flatten() {
            match what.strip_suffix(BESIDE_ENTITIES) {
                Some(what) => self.skip(what.to_owned()),
                None => self.left_out.push(format!("{what}: {count}")),
            }
        }
        Ok(())
    }

    fn skip(&mut self, what: String) {
        if self.skipped.len() < SKIPPED_MAX {
            self.skipped.push(what);
        }
    }

    fn check_state(&mut self, entity: &str, state: &dyn Any) -> Result<(), String> {
        let kinds = self.kinds;
        self.add("id", entity.as_bytes())?;
        if DeclaredHistory::of(&kinds.settings, entity).is_some() {
            self.overwrite_warning = Some(BASE_WARNING);
        }
        for index in kinds.indexes(kind_of(entity)) {
            index.keys_of(state).map_err(|(_, reason)| reason)?;
        }
        for unique in UniqueDefinition::declared(&kinds.settings, entity) {
            let what = format!("unique value {}", unique.name);
            if let Some(value) = unique.value_of(state).map_err(|_| format!("its {what} panicked"))? {
                self.add(&what, value.as_bytes())?;
            }
        }
        Ok(())
    }

    fn add(&mut self, what: &str, value: &[u8]) -> Result<(), String> {
        let mut hasher = DefaultHasher::new();
        (what, value).hash(&mut hasher);
        let hash = hasher.finish();
        let is_new =
            if self.seen.len() < SEEN_MAX { self.seen.insert(hash) } else { !self.seen.contains(&hash) };
        if is_new { Ok(()) } else { Err(format!("an earlier line has the same {what}")) }
    }
}
