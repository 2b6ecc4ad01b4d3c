//! A program that stores one version of the struct in one place. Its types look up which, so that only two kinds are compiled.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde::{Deserializer, Serializer};
use synod::prelude::*;
use synod::services::entities::{Collection, Kinds, TestEntity};

use crate::entities::field_edits::records::{Record, Shape};

/// The values that one run of a program writes lie in a range of this size.
pub(super) const RUN_VALUES: u64 = 1_000;

const ROWS: Collection<u8, Row> = Collection::new("rows");
const KEYS: Collection<Key, bool> = Collection::new("keys");

thread_local! {
    static RUNNING: Cell<Program> = const { Cell::new(Program::new(Place::State, Shape::Base)) };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    State,
    /// A field of the state.
    Nested,
    /// The state, whose fields `apply` computes from an event that never changes.
    Computed,
    /// The state keeps the fields of each run's last event.
    Event,
    /// The state, and also the event.
    NextState,
    /// One row, which each write reads first.
    Row,
    /// Each run adds a key.
    Key,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Program {
    pub(super) place: Place,
    pub(super) shape: Shape,
    /// Whether `REMOVED` has the name `b`.
    pub(super) lists_b: bool,
}

/// The values of fields by name. Where each run stores a struct of its own, a name begins with the run's number.
pub(super) type Values = BTreeMap<String, u64>;

/// What a run has read before and after its writes and after a restart, and the stored bytes at its end.
pub(super) struct Run {
    pub(super) before: Values,
    pub(super) after: [Values; 2],
    pub(super) stored: Vec<u8>,
}

impl Place {
    pub(super) const ALL: [Self; 7] =
        [Self::State, Self::Nested, Self::Computed, Self::Event, Self::NextState, Self::Row, Self::Key];

    /// The name in [`Values`] of a field that a run has written.
    pub(super) fn name_of(self, run: u64, field: &str) -> String {
        if matches!(self, Self::Event | Self::Key) { format!("{run}/{field}") } else { field.to_owned() }
    }
}

impl Program {
    pub(super) const fn new(place: Place, shape: Shape) -> Self {
        Self { place, shape, lists_b: false }
    }

    /// Its types are those of this program until the next call of a program.
    pub(super) fn kinds(self) -> Kinds {
        RUNNING.set(self);
        if self.lists_b { Kinds::default().entity::<Listing>() } else { Kinds::default().entity::<Plain>() }
    }

    /// Starts from the stored bytes, and writes the values with the last of so many events. After a roll-back, `schemas` has those of the pool.
    pub(super) fn run(
        self,
        (stored, schemas): (Option<&[u8]>, Option<&str>),
        values: &Values,
        events: u64,
    ) -> Result<Run, String> {
        RUNNING.set(self);
        let run = if self.lists_b { Listing::run } else { Plain::run };
        run(stored, schemas, values, events)
    }

    fn shape_at(self, places: &[Place]) -> Shape {
        if places.contains(&self.place) { self.shape } else { Shape::SetA }
    }

    fn event_shape(self) -> Shape {
        match self.place {
            Place::State | Place::Nested => self.shape.setter(),
            Place::Computed => Shape::SetAbc,
            Place::Event | Place::NextState => self.shape,
            Place::Row | Place::Key => Shape::SetA,
        }
    }
}

impl Display for Program {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} as {:?}{}", self.shape, self.place, if self.lists_b { " with REMOVED" } else { "" })
    }
}

/// A record that has the shape which the running program gives it.
macro_rules! slots {
    ($($name:ident: $shape:expr;)*) => {$(
        #[derive(Serialize)]
        #[serde(transparent)]
        struct $name(Record);

        impl $name {
            fn shape() -> Shape {
                let shape: fn(Program) -> Shape = $shape;
                shape(RUNNING.get())
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self(Self::shape().default_record())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
                Self::shape().read(input).map(Self)
            }
        }
    )*};
}

slots! {
    Kept: |it| it.shape_at(&[Place::State, Place::Nested, Place::Computed, Place::NextState]);
    Event: Program::event_shape;
    Row: |it| it.shape_at(&[Place::Row]);
    Key: |it| it.shape_at(&[Place::Key]);
}

enum State {
    Flat(Kept),
    Nested(Outer),
    Events(Values),
}

#[derive(Default, Serialize, Deserialize)]
struct Outer {
    inner: Kept,
}

impl State {
    fn apply(&mut self, Event(event): Event) {
        match self {
            Self::Flat(Kept(kept)) if RUNNING.get().place == Place::NextState => *kept = event,
            Self::Flat(Kept(kept)) | Self::Nested(Outer { inner: Kept(kept) }) => {
                let filled = event.fields().into_iter().filter(|(_, number)| *number > 0);
                filled.for_each(|(field, number)| kept.set(field, number));
            }
            Self::Events(values) => values.extend(values_of(&event)),
        }
    }

    fn event_with(&self, values: &Values) -> Event {
        let start = match self {
            Self::Flat(Kept(kept)) if RUNNING.get().place == Place::NextState => kept.clone(),
            Self::Flat(_) | Self::Nested(_) | Self::Events(_) => Event::default().0,
        };
        Event(with(start, values))
    }

    fn values(&self) -> Values {
        match self {
            Self::Flat(Kept(kept)) | Self::Nested(Outer { inner: Kept(kept) }) => values_of(kept),
            Self::Events(values) => values.clone(),
        }
    }
}

impl Default for State {
    fn default() -> Self {
        match RUNNING.get().place {
            Place::State | Place::Computed | Place::NextState | Place::Row | Place::Key => {
                Self::Flat(Kept::default())
            }
            Place::Nested => Self::Nested(Outer::default()),
            Place::Event => Self::Events(Values::new()),
        }
    }
}

impl Serialize for State {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Flat(it) => it.serialize(output),
            Self::Nested(it) => it.serialize(output),
            Self::Events(it) => it.serialize(output),
        }
    }
}

impl<'de> Deserialize<'de> for State {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        match Self::default() {
            Self::Flat(_) => Kept::deserialize(input).map(Self::Flat),
            Self::Nested(_) => Outer::deserialize(input).map(Self::Nested),
            Self::Events(_) => Values::deserialize(input).map(Self::Events),
        }
    }
}

macro_rules! kind {
    ($name:ident, $removed:expr) => {
        #[derive(Default, Serialize, Deserialize)]
        #[serde(transparent)]
        struct $name(State);

        #[entity("edited", strict)]
        impl $name {
            const REMOVED: &'static [&'static str] = $removed;

            fn apply(&mut self, event: Event) {
                self.0.apply(event);
            }

            pub(crate) fn repeat(it: &mut Live<Self>, values: Values, events: u64) {
                for _ in 0..events {
                    let event = it.0.event_with(&values);
                    it.persist(event);
                }
            }

            pub(crate) fn put(it: &mut Live<Self>, values: Values) {
                let Row(row) = ROWS.get(it, 0).unwrap_or_default();
                ROWS.put(it, 0, Row(with(row, &values)));
                KEYS.put(it, Key(with(Key::default().0, &values)), true);
            }

            pub(crate) fn read(it: &Live<Self>) -> Values {
                let keys = KEYS.range(..).iter(it).filter(|(key, _)| KEYS.get(it, key).is_some());
                match RUNNING.get().place {
                    Place::Row => ROWS.get(it, 0).map(|Row(row)| values_of(&row)).unwrap_or_default(),
                    Place::Key => keys.flat_map(|(Key(key), _)| values_of(&key)).collect(),
                    Place::State | Place::Nested | Place::Computed | Place::Event | Place::NextState => {
                        it.0.values()
                    }
                }
            }
        }

        impl $name {
            fn run(
                stored: Option<&[u8]>,
                schemas: Option<&str>,
                values: &Values,
                events: u64,
            ) -> Result<Run, String> {
                let mut entity = TestEntity::<Self>::new("one");
                if let Some(schemas) = schemas {
                    entity = entity.with_stored_schemas(schemas);
                }
                stored.map_or(Ok(()), |it| entity.restore(it)).map_err(text)?;
                let before =
                    if stored.is_some() { entity.call(|it| it.read()).map_err(text)? } else { Values::new() };
                // A host saves only between messages, so the last event has its own.
                let earlier: Values =
                    values.iter().map(|(field, number)| (field.clone(), number + 100)).collect();
                entity.call(|it| it.repeat(earlier, events - 1)).map_err(text)?;
                entity.call(|it| it.repeat(values.clone(), 1)).map_err(text)?;
                entity.call(|it| it.put(values.clone())).map_err(text)?;
                let awake = entity.call(|it| it.read()).map_err(text)?;
                entity.restart().map_err(text)?;
                let woken = entity.call(|it| it.read()).map_err(text)?;
                Ok(Run { before, after: [awake, woken], stored: entity.stored() })
            }
        }
    };
}

kind!(Plain, &[]);
kind!(Listing, &["b", "new_b"]);

fn with(mut record: Record, values: &Values) -> Record {
    values.iter().for_each(|(field, number)| record.set(field, *number));
    record
}

/// Its field `a` shows which run has written it.
fn values_of(record: &Record) -> Values {
    let fields = record.fields();
    let run = fields.iter().find(|(field, _)| *field == "a").map_or(0, |(_, number)| number / RUN_VALUES);
    fields.into_iter().map(|(field, number)| (RUNNING.get().place.name_of(run, field), number)).collect()
}

fn text(error: impl std::error::Error) -> String {
    error.to_string()
}
