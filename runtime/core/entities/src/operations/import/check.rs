//! Checks the lines of a file with the program's types, before any of them is sent. It needs no node.

use std::any::Any;

use serde_json::Value;
use synod_actors::entity_name::kind_of;
use synod_wire::json::input::field_type::ImportFieldType;
use synod_wire::{Input, SchemaNode, TraceFn, trace_value};

use crate::features::history::declaration::{BASE_WARNING, DeclaredHistory};
use crate::features::jobs::imported::{cancel_exported, stores_jobs};
use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::operations::backup::json_export::BESIDE_ENTITIES;
use crate::operations::backup::seen_values::SeenValues;
use crate::operations::import::columns::ImportColumns;
use crate::operations::import::line::{LineTarget, LineValue, declared_kind, entity_of_line, read_line};
use crate::operations::import::omitted_fields::list_omitted;

/// Maximum number of items outside entities that a warning names.
const SKIPPED_MAX: usize = 100;
const NO_NUMBERS: &str = "the export has rows and no event numbers, so each entity goes on from 1: if release 0.3.0 has written it, \
    export its backup again with this program";
const CUT_OFF: &str = "the export is cut off: its last line is missing";

/// The check of one file.
pub struct ImportCheck<'a> {
    kinds: &'a Kinds,
    seen: SeenValues,
    /// Whether an export has begun and not ended.
    is_open: bool,
    left_out: Vec<String>,
    /// The number of lines from histories.
    events: u64,
    running_jobs: u64,
    /// The number of lines from state machines.
    machines: u64,
    /// The number of states whose unique value an earlier one has. `None` if they are refused.
    duplicates: Option<u64>,
    /// If lines replace stored values: the columns of their table, whose empty cells may reset a field.
    columns: Option<Vec<String>>,
    /// Those of the types that such lines have had.
    schemas: Vec<(TraceFn, SchemaNode)>,
    field_types: Vec<ImportFieldType>,
    has_exported_rows: bool,
    has_event_numbers: bool,
    /// For the user, if the lines so far may replace states.
    pub overwrite_warning: Option<&'static str>,
    /// For the user: the data outside entities that the lines so far name. No import carries it.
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
    /// Whether it has a unique value of an earlier line, and so has to be sent after that.
    pub is_duplicate: bool,
    /// Its JSON, with the stored name of its kind.
    pub text: String,
}

impl<'a> ImportCheck<'a> {
    /// Begins a file.
    #[must_use]
    pub fn new(kinds: &'a Kinds) -> Self {
        Self {
            kinds,
            seen: SeenValues::default(),
            is_open: false,
            left_out: Vec::new(),
            events: 0,
            running_jobs: 0,
            machines: 0,
            duplicates: None,
            columns: None,
            schemas: Vec::new(),
            field_types: Vec::new(),
            has_exported_rows: false,
            has_event_numbers: false,
            overwrite_warning: None,
            skipped: Vec::new(),
        }
    }

    /// Accepts states that have the same unique value.
    pub const fn allow_duplicates(&mut self) {
        self.duplicates = Some(0);
    }

    /// Gives these fields of each state or row their types.
    pub fn name_field_types(&mut self, field_types: Vec<ImportFieldType>) {
        self.field_types = field_types;
    }

    /// Makes each line list the fields that it omits, other than these columns. A host refuses to reset those.
    pub fn guard_omitted_fields(&mut self, columns: Vec<String>) {
        self.columns = Some(columns);
    }

    /// For the user: what an import of the lines so far stores otherwise than expected.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.running_jobs > 0 {
            let count = self.running_jobs;
            warnings
                .push(format!("{count} running jobs are imported as cancelled: start them under new names"));
        }
        if self.has_exported_rows && !self.has_event_numbers {
            warnings.push(NO_NUMBERS.to_owned());
        }
        if let Some(count @ 1..) = self.duplicates {
            warnings.push(format!("{count} states share a unique value: `synod entities claim` lists them"));
        }
        warnings
    }

    /// Takes the next line. `None` for the first and the last one of an export, and for an event or a state machine, which no import carries.
    ///
    /// # Errors
    /// The field and the cause.
    pub fn line(&mut self, text: &str) -> Result<Option<CheckedLine>, String> {
        let line = Input::parse(text)?;
        if line.get("kind").is_none() && line.get("export").is_some() {
            return self.boundary(&line.to_value()).map(|()| None);
        }
        if line.get("kind").is_none() && line["machine"].as_str().is_some() {
            self.machines += 1;
            return Ok(None);
        }
        let has = |field: &str| line.get(field).is_some();
        if (has("event") || has("stored_event")) && has("number") && !has("state") && !has("collection") {
            self.events += 1;
            return Ok(None);
        }
        self.check_line(line)
    }

    /// Takes the next row of a table. `None` among the cells is an empty one without quotes.
    ///
    /// # Errors
    /// The field and the cause.
    pub fn row(
        &mut self,
        columns: &ImportColumns,
        cells: &[Option<&str>],
    ) -> Result<Option<CheckedLine>, String> {
        self.check_line(columns.line(cells)?)
    }

    fn check_line(&mut self, mut line: Input<'_>) -> Result<Option<CheckedLine>, String> {
        let kinds = self.kinds;
        if let Some(kind) = line["kind"].as_str().map(|kind| kinds.stored_name(kind).to_owned()) {
            line.insert("kind", Input::Text(kind.into()));
        }
        let entity = entity_of_line(&line)?;
        if stores_jobs(declared_kind(&kinds.settings, kind_of(&entity))?) {
            // Only a running job has rows.
            let Some(state) = line.get_mut("state") else { return Ok(None) };
            let mut job = state.to_value();
            self.running_jobs += u64::from(cancel_exported(&mut job));
            *state = Input::from_value(&job)?;
        }
        let content = if line.get("collection").is_some() { "value" } else { "state" };
        if let Some(given) = line.get_mut(content) {
            self.field_types.iter().try_for_each(|it| it.apply(content, given))?;
        }
        let (target, value) = read_line(&kinds.settings, &entity, &mut line)?;
        let shares = match &target {
            LineTarget::Row(_, key) => self.add("key", key).map(|()| Vec::new())?,
            LineTarget::State(_) => self.check_state(&entity, &*value.typed)?,
        };
        self.has_exported_rows |= self.is_open && matches!(target, LineTarget::Row(..));
        self.has_event_numbers |= line.get("event_number").is_some();
        let is_duplicate = !shares.is_empty();
        for (name, list) in [("omitted", self.omitted(&line, &target, &value)), ("shares", shares)] {
            if !list.is_empty() {
                line.insert(name, Input::List(list.into_iter().map(|it| Input::Text(it.into())).collect()));
            }
        }
        // A host lacks the named types, but it reads all that an export writes.
        if !self.field_types.is_empty() {
            line.insert(content, Input::from_value(&value.json_of(&value.encoded))?);
        }
        Ok(Some(CheckedLine {
            entity,
            is_row: matches!(target, LineTarget::Row(..)),
            is_duplicate,
            text: line.to_json(),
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
        if self.running_jobs > 0 {
            self.left_out.push(format!("running jobs: {}", self.running_jobs));
        }
        if self.machines > 0 {
            self.left_out.push(format!("state machines: {}", self.machines));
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

    /// Gives the names of the unique values that it shares with earlier states.
    fn check_state(&mut self, entity: &str, state: &dyn Any) -> Result<Vec<String>, String> {
        let (kinds, mut shares) = (self.kinds, Vec::new());
        self.add("id", entity.as_bytes())?;
        if DeclaredHistory::of(&kinds.settings, entity).is_some() {
            self.overwrite_warning = Some(BASE_WARNING);
        }
        for index in kinds.indexes(kind_of(entity)) {
            index.keys_of(state).map_err(|(_, reason)| reason)?;
        }
        for unique in UniqueDefinition::declared(&kinds.settings, entity) {
            let what = format!("unique value {}", unique.name);
            if let Some(value) = unique.value_of(state).map_err(|_| format!("its {what} panicked"))?
                && let Err(reason) = self.add(&what, value.as_bytes())
            {
                self.duplicates.ok_or_else(|| format!("{reason}: change it, or give --allow-duplicates"))?;
                shares.push(unique.name.to_owned());
            }
        }
        self.duplicates = self.duplicates.map(|count| count + u64::from(!shares.is_empty()));
        Ok(shares)
    }

    fn omitted(&mut self, line: &Input<'_>, target: &LineTarget<'_>, value: &LineValue) -> Vec<String> {
        let Some(columns) = &self.columns else { return Vec::new() };
        let (given, trace) = match target {
            LineTarget::State(types) => (&line["state"], Some(types.state)),
            LineTarget::Row(collection, _) => (&line["value"], collection.rows.last().map(|it| it.trace)),
        };
        // An export omits a field only if that is empty, by `skip_serializing_if`.
        let schema = trace.filter(|_| !self.is_open).map(|trace| {
            let at = self.schemas.iter().position(|it| std::ptr::fn_addr_eq(it.0, trace));
            at.unwrap_or_else(|| {
                self.schemas.push((trace, trace_value("", trace)));
                self.schemas.len() - 1
            })
        });
        let (schema, mut omitted) = (schema.map(|at| &self.schemas[at].1), Vec::new());
        list_omitted((&given.to_value(), &value.json_of(&value.encoded)), schema, "", &mut omitted);
        omitted.retain(|field| !columns.iter().any(|it| it.trim().eq_ignore_ascii_case(&field[1..])));
        omitted
    }

    fn add(&mut self, what: &str, value: &[u8]) -> Result<(), String> {
        if self.seen.insert(what, value) {
            Ok(())
        } else {
            Err(format!("an earlier line has the same {what}"))
        }
    }
}
