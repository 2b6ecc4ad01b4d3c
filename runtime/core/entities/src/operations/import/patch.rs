//! The turn in which an entity takes a patch. It compares all values first, and then writes all that differ or none.

use std::any::Any;
use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::json;
use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;
use synod_wire::{Input, StoredJson};

use crate::features::history::declaration::{BASE_WARNING, DeclaredHistory};
use crate::features::history::layout::span_without_history;
use crate::messages::import::{LineOutcome, PatchMode, PutLines};
use crate::model::collections::compatibility::mark_key;
use crate::model::collections::stored_form::split_row_key;
use crate::model::entity::{EntityTurn, encoded};
use crate::model::settings::EntitySettings;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::workflow_steps::pending::ChangeFn;
use crate::naming::keys::json::key_to_json;
use crate::operations::import::difference::{PresentValue, ShownChanges, sorted_text};
use crate::operations::import::line::{
    LineTarget, LineValue, declared_kind, event_number, key_of_line, read_line,
};
use crate::operations::import::put::put_state;
use crate::persistence::change::RowUpdate;
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::rows::scan::RowScan;

/// An entity with so many rows, or bytes of them, is too large to be restored in one turn.
const ROWS_MAX: (usize, usize) = (10_000, 2 << 20);
const TOO_LARGE: &str = "a patch compares less than 10,000 rows and 2 MiB: use `import --overwrite`";

/// By the key of a row. The state has the empty key, so it comes first.
type PresentValues = BTreeMap<Bytes, PresentValue>;

#[derive(Default)]
struct PatchPlan<'a> {
    version: String,
    /// A state comes first.
    puts: Vec<(LineTarget<'a>, LineValue)>,
    /// That of the state's line.
    event_number: Option<u64>,
    removals: Vec<Bytes>,
    shown: ShownChanges,
}

/// `stored` is the encoded state of a stored entity, with a field of it that this program lacks.
pub(crate) fn patch_work(
    refusal: Option<&'static str>,
    put: PutLines,
    stored: Option<(Bytes, Option<String>)>,
) -> ChangeFn {
    Box::new(move |state: &mut dyn Any, turn: &mut EntityTurn| {
        let (mode, expected) = put.patch.as_ref().ok_or(Cause::Decode)?;
        let settings = turn.settings.clone();
        let plan = match refusal {
            Some(reason) => Err(reason.to_owned()),
            None => PatchPlan::new(&settings, turn, *mode, &put.lines, stored),
        };
        let outcome = match (plan, expected) {
            (Err(reason), _) => LineOutcome::Refused(format!("{reason:.500}")),
            (Ok(plan), None) => plan.report(turn),
            // So a write whose answer was lost can be repeated.
            (Ok(plan), Some(_)) if plan.puts.is_empty() && plan.removals.is_empty() => LineOutcome::Unchanged,
            (Ok(plan), Some(version)) if plan.version == *version => plan.write(&put, state, turn)?,
            (Ok(_), Some(_)) => LineOutcome::Refused(
                "it has changed since the dry run, or that was of another patch: repeat the dry run"
                    .to_owned(),
            ),
        };
        encoded(&vec![outcome])
    })
}

impl<'a> PatchPlan<'a> {
    fn new(
        settings: &'a EntitySettings,
        turn: &EntityTurn,
        mode: PatchMode,
        texts: &[String],
        stored: Option<(Bytes, Option<String>)>,
    ) -> Result<Self, String> {
        if texts.len() > ROWS_MAX.0 {
            return Err(TOO_LARGE.to_owned());
        }
        let (kind, mut lines) = (declared_kind(settings, kind_of(&turn.name))?, BTreeMap::new());
        for text in texts {
            let line = Input::parse(text)?;
            lines.insert(place_of(kind, &turn.name, &line)?, line);
        }
        let span = match (mode, lines.keys().next()) {
            _ if lines.len() < texts.len() => return Err("two lines have the same key".to_owned()),
            (PatchMode::Restore, Some(key)) if key.is_empty() => Some(span_without_history(&turn.name)),
            (PatchMode::Restore, _) => return Err("no line has its state".to_owned()),
            (PatchMode::Remove, Some(key)) if key.is_empty() => {
                return Err("only a row can be removed".to_owned());
            }
            (_, Some(key)) if lines.len() == 1 => (!key.is_empty()).then(|| RowSpan::of_key(key)),
            _ => return Err("this mode takes one line".to_owned()),
        };
        let (mut present, mut checksum) = present_values(kind, turn, stored, span)?;
        for line in lines.values() {
            // A line has the id and the new value. Each reading of a backup gives a `HashSet` another order.
            let text =
                if mode == PatchMode::Restore { sorted_text(&line.to_value()) } else { line.to_json() };
            checksum = crc32c::crc32c_append(checksum, format!("{mode:?}{text}").as_bytes());
        }
        let mut plan = Self { version: format!("{}-{checksum:08x}", turn.event_number), ..Self::default() };
        for (key, mut line) in lines.into_iter().filter(|_| mode != PatchMode::Remove) {
            let (before, field) = (present.remove(&key), if key.is_empty() { "state" } else { "value" });
            if mode == PatchMode::Merge {
                let before = before
                    .as_ref()
                    .ok_or("nothing is stored there: check id and key, or create it with --replace")?;
                line.get_mut(field).map_or(Ok(()), |given| before.complete(given))?;
            }
            let (target, mut value) = read_line(settings, &turn.name, &mut line)?;
            if let Some(before) = &before {
                value = value.ordered_like(&before.encoded)?;
            }
            let number = event_number(&line).filter(|it| *it > 0 || before.is_none());
            plan.event_number = plan.event_number.or(number);
            let raised = number.filter(|it| *it > turn.event_number);
            if let Some(number) = raised {
                plan.shown.add(format!("event number: {} -> {number}", turn.event_number));
            }
            if raised.is_some() || !before.as_ref().is_some_and(|it| value.equals(&it.encoded)) {
                let (after, _) = StoredJson::write(&*value.typed).unwrap_or_default();
                if let Some(before) = before.as_ref().filter(|_| mode == PatchMode::Merge) {
                    before.check_visible(&value.encoded, &line[field].to_value(), &after)?;
                }
                plan.shown.compare(&label_of(&key), before.as_ref().map(|it| &it.json), Some(&after));
                if let Some(loss) = before.and_then(|it| it.loss) {
                    plan.shown.add(format!("{}: loses {loss}", label_of(&key)));
                }
                plan.puts.push((target, value));
            }
        }
        for (key, before) in present.into_iter().filter(|(key, _)| !key.is_empty()) {
            plan.shown.compare(&label_of(&key), Some(&before.json), None);
            plan.removals.push(key);
        }
        Ok(plan)
    }

    fn report(&self, turn: &EntityTurn) -> LineOutcome {
        let differs = !self.puts.is_empty() || !self.removals.is_empty();
        let ShownChanges { lines, more } = &self.shown;
        let mut report =
            json!({ "differs": differs, "version": self.version, "changes": lines, "more": more });
        if matches!(self.puts.first(), Some((LineTarget::State(_), _)))
            && DeclaredHistory::of(&turn.settings, &turn.name).is_some()
        {
            report["warning"] = BASE_WARNING.into();
        }
        LineOutcome::Compared(report.to_string())
    }

    fn write(self, put: &PutLines, state: &mut dyn Any, turn: &mut EntityTurn) -> Result<LineOutcome, Cause> {
        for (target, value) in self.puts {
            match target {
                LineTarget::State(types) => {
                    let outcome = put_state(put, types, (value, self.event_number), state, turn)?;
                    if !matches!(outcome, LineOutcome::Written) {
                        return Ok(outcome);
                    }
                }
                LineTarget::Row(collection, key) => match mark_key(turn, collection.name, collection.key) {
                    Ok(()) => turn.rows.write_counted(RowUpdate::Put { key, value: value.stored() }),
                    Err(fault) => turn.rows.fail(fault),
                },
            }
        }
        for key in self.removals {
            turn.rows.write_counted(RowUpdate::Remove(key));
        }
        Ok(LineOutcome::Written)
    }
}

fn place_of(kind: &DeclaredKind, entity: &str, line: &Input<'_>) -> Result<Bytes, String> {
    let Some(name) = line.get("collection") else { return Ok(Bytes::new()) };
    let definitions = kind.definitions_of(name.as_str().unwrap_or_default());
    let key = definitions.map(|it| key_of_line(it, entity, line)).reduce(Result::or);
    key.unwrap_or_else(|| Err(format!("its kind declares no collection {}", name.to_json())))
}

/// The state and the rows in `span`, with their checksum. The number of the last event would miss rows, rebuilds and deletions.
fn present_values(
    kind: &DeclaredKind,
    turn: &EntityTurn,
    stored: Option<(Bytes, Option<String>)>,
    span: Option<RowSpan>,
) -> Result<(PresentValues, u32), String> {
    let (mut values, mut checksum) = (PresentValues::new(), 0);
    if let Some((state, unknown)) = stored {
        let json = kind.present_version().1.json;
        let value = PresentValue::new(json.decoded(&state).map(|it| (json, it, unknown)));
        checksum = crc32c::crc32c(sorted_text(&value.json).as_bytes());
        values.insert(Bytes::new(), value);
    }
    let Some(span) = span else { return Ok((values, checksum)) };
    let scan = RowScan { rows_max: ROWS_MAX.0, bytes_max: ROWS_MAX.1, ..RowScan::all(span) };
    // The turn fails without an answer, and runs again when memory has the rows.
    let found = turn.rows.scan(&scan).map_err(|why| {
        turn.rows.fail((why, None));
        String::new()
    })?;
    if found.is_full {
        return Err(TOO_LARGE.to_owned());
    }
    for (key, stored) in found.rows {
        checksum = crc32c::crc32c_append(crc32c::crc32c_append(checksum, &key), &stored);
        let (name, inner) = split_row_key(&key).unwrap_or_default();
        let read = kind.definitions_of(name).find_map(|it| {
            let (value, unknown) = (it.read)(inner, &stored, kind.removed_names()).ok()?;
            Some((it.json, value, unknown))
        });
        values.insert(key, PresentValue::new(read));
    }
    Ok((values, checksum))
}

fn label_of(key: &[u8]) -> String {
    match split_row_key(key) {
        Some((name, key)) => format!("{name}[{}]", key_to_json(key).unwrap_or_default()),
        None => "state".to_owned(),
    }
}
