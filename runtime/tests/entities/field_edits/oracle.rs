//! If `check` says only `safe`, each field reads as it was last written. The oracle knows no rule of `check`.

use crate::entities::field_edits::program::{Place, Program, RUN_VALUES, Values};
use crate::entities::field_edits::records::Shape;

/// For each of the four runs. A host saves the state after 100, so in the last row only the old program would.
const EVENT_COUNTS: [[u64; 4]; 4] = [[1; 4], [99; 4], [101; 4], [1, 1, 101, 1]];

/// What the fields of one entity have to read as.
struct Expected<'a> {
    written: Values,
    /// The first reading of each field that was not written. It must not depend on the program, or on the number of events.
    unwritten: &'a mut Values,
    /// Whether the new program gives up the field `b` on purpose.
    drops_b: bool,
}

impl Expected<'_> {
    fn compare(&mut self, program: Program, read: &Values) -> Result<(), String> {
        for name in self.written.keys().chain(read.keys()) {
            let field = &name[name.len() - 1..];
            if !program.shape.has(field) || (field == "b" && self.drops_b) {
                continue;
            }
            let value = read.get(name).copied();
            let first = || *self.unwritten.entry(name.clone()).or_insert(value.unwrap_or_default());
            let expected = self.written.get(name).copied().unwrap_or_else(first);
            if value != Some(expected) {
                return Err(format!("{name} reads as {value:?}, and was {expected}"));
            }
        }
        Ok(())
    }
}

/// Runs the old program, the new one, the old one and the new one. The last two write only `a`.
fn deploy_twice(old: Program, new: Program) -> Result<(), String> {
    let (mut unwritten, drops_b) = (Values::new(), new.lists_b && !new.shape.has("b"));
    let schemas = (old != new).then(|| schema_of(old) + &schema_of(new));
    for counts in EVENT_COUNTS {
        let mut expected = Expected { written: Values::new(), unwritten: &mut unwritten, drops_b };
        let mut stored = None::<Vec<u8>>;
        for ((number, program), events) in (0..).zip([old, new, old, new]).zip(counts) {
            let placed = |error| format!("in run {number} with {events} events, {error}");
            let fields = (1..).zip(["a", "b", "c"]).take(if number < 2 { 3 } else { 1 });
            let fields = fields.filter(|(_, field)| program.shape.has(field));
            let values: Values =
                fields.map(|(at, field)| (field.to_owned(), number * RUN_VALUES + 10 * at)).collect();
            let before = (stored.as_deref(), schemas.as_deref().filter(|_| number == 2));
            let run = program.run(before, &values, events).map_err(placed)?;
            expected.compare(program, &run.before).map_err(placed)?;
            expected
                .written
                .extend(values.iter().map(|(field, it)| (program.place.name_of(number, field), *it)));
            run.after.iter().try_for_each(|read| expected.compare(program, read)).map_err(placed)?;
            stored = Some(run.stored);
        }
    }
    Ok(())
}

fn schema_of(program: Program) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema");
    program.kinds().assert_schema(&file);
    std::fs::read_to_string(file).unwrap()
}

fn is_called_safe(stored_schema: &str, new: Program) -> bool {
    let differences = new.kinds().schema_differences(stored_schema).unwrap();
    differences.iter().all(|it| it.to_json()["class"] == "safe")
}

/// With `REMOVED`, a program drops `b`, or reuses its name.
fn programs(place: Place) -> Vec<Program> {
    let listing = [Shape::Removed, Shape::Renamed, Shape::Base];
    let listing = listing.map(|shape| Program { lists_b: true, ..Program::new(place, shape) });
    Shape::edited().map(|shape| Program::new(place, shape)).chain(listing).collect()
}

#[test]
#[ignore = "slow"]
fn each_field_reads_as_it_was_last_written_after_a_change_that_is_called_safe() {
    let mut failures = Vec::new();
    for place in Place::ALL {
        let mut safe = 0;
        // A program that loses a field without any change has no data to keep.
        for old in programs(place).into_iter().filter(|it| deploy_twice(*it, *it).is_ok()) {
            let schema = schema_of(old);
            // A new field with `#[serde(skip)]` is in memory only, and changes no stored type.
            let is_edit = |it: &Program| *it != old && (it.shape != Shape::Skipped || old.shape.has("b"));
            for new in programs(place).into_iter().filter(|it| is_edit(it) && is_called_safe(&schema, *it)) {
                safe += 1;
                failures.extend(deploy_twice(old, new).err().map(|error| format!("{old} to {new}: {error}")));
            }
        }
        assert!(safe > 0, "no change of {place:?} is called safe");
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_new_field_of_a_plain_state_is_safe_if_its_two_defaults_agree() {
    for place in [Place::State, Place::Nested, Place::Computed] {
        let old = Program::new(place, Shape::Base);
        for new in [Shape::Added, Shape::AddedSeven].map(|shape| Program::new(place, shape)) {
            assert!(is_called_safe(&schema_of(old), new), "{new:?}");
            assert_eq!(deploy_twice(old, new), Ok(()), "{new:?}");
        }
    }
}

#[test]
fn the_oracle_notices_a_lost_field_in_each_place() {
    for place in Place::ALL {
        let (old, new) = (Program::new(place, Shape::Base), Program::new(place, Shape::Unwritten));
        assert_eq!(deploy_twice(old, old), Ok(()), "{place:?}");
        assert!(deploy_twice(old, new).is_err(), "{place:?}");
    }
    let [old, new] = [Shape::Base, Shape::Added].map(|shape| Program::new(Place::NextState, shape));
    assert_eq!(
        deploy_twice(old, new),
        Err("in run 3 with 1 events, c reads as Some(0), and was 1030".to_owned())
    );
}
