//! The changes between two programs, and the class of each. `wording` has their sentences.

use crate::schema_changes::difference::DifferenceClass;
use crate::schema_changes::difference::DifferenceClass::{Misreads, OneWay, Refuses, Safe, Unchecked};
use crate::schema_changes::role::Place;

/// One change of a kind or a state machine.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Difference {
    /// It begins inside the kind or the state machine, and is empty for a change of the whole.
    pub(super) path: String,
    pub(super) place: Place,
    pub(super) change: SchemaChange,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum SchemaChange {
    NewKind,
    LackingKind {
        name: String,
    },
    /// The program lacks it, and has these new kinds.
    ReplacedKind {
        name: String,
        new: String,
    },
    LackingJobs,
    NewMachine,
    LackingMachine,
    /// Only one of the programs implements `SerdeStateMachine`.
    OtherTrait,

    /// A variant, a version or a collection, or a field of a struct with `deny_unknown_fields`.
    NewPart,
    /// A variant or a version.
    LackingPart,
    NewMessage,
    LackingMessage,
    NewIndex,
    RemovedIndex,
    ChangedIndex,
    NewUnique,
    RemovedUnique,
    ChangedUnique,

    ConvertedCollection,
    /// It is new in a kind that could use any collection.
    DeclaredCollection,
    RemovedCollection,
    LackingCollection {
        name: String,
    },
    /// The program lacks a converted collection, and uses its source.
    LackingTarget,
    /// `REMOVED` lists a converted collection, and the program uses its source.
    RemovedTarget,
    PartlyConverted,
    /// As `compare_keys` gives it.
    Key {
        class: DifferenceClass,
        text: String,
    },

    Untraceable,
    Retyped {
        old: String,
        new: String,
        reading: Readability,
    },
    /// From `f32` to `f64`.
    WiderFloat,
    /// Fields that are encoded by position have other places.
    MovedFields {
        old: String,
        new: String,
    },
    /// Such fields were added or removed at the end.
    OtherFieldCount {
        old: String,
        new: String,
    },
    LackingAlias {
        names: String,
    },
    NewAlias,
    LostDefault,

    NewField(NewField),
    LackingField(LackingField),
    Fact(FactChange),
    /// Other code of `apply` takes the same events.
    OtherCode,
}

/// How a type reads the values that another type has written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Readability {
    All,
    Some,
    Unknown,
    Wrong,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum NewField {
    WithDefault,
    WithoutDefault,
    WithUnknownDefault,
    /// It can read the values of this stored field, which the program lacks.
    Renamed {
        stored: String,
    },
    /// A host of either program may take it for another name of a field that it lacks.
    MaybeRenamed,
    /// The earlier program takes it for this field, which may be left out.
    BesideLeftOut {
        other: String,
    },
    InMessage,
    ReusedName,
    InStateAndEvent,
    InListOfRow,
    NeverWritten,
    /// Serde and `Default` give it different values.
    TwoDefaults,
    VaryingDefault,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum LackingField {
    /// The struct has `deny_unknown_fields`.
    Denied,
    InConvertedRow,
    /// The earlier program needs it.
    WithoutDefault,
    /// This program takes it for this other field, which may be left out.
    BesideLeftOut {
        other: String,
    },
    Unlisted,
    /// A host refuses the calls that have a value for it.
    UnlistedParameter,
    /// `REMOVED` lists it.
    Listed,
    /// After a roll-back, hosts keep it for the later program.
    Kept,
    Ignored,
}

/// A change in the facts of a field.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum FactChange {
    NotWritten,
    /// It is no longer written, and `REMOVED` lists it.
    Dropped,
    WrittenOtherwise,
    OtherVisitor {
        old: String,
        new: String,
    },
    OtherStart,
    OtherDefault,
    /// One program does not write its default, so the two cannot be compared.
    HiddenDefault,
    /// One default looks like a reading of the clock, as a constant date does on that day.
    VaryingDefault,
}

impl Difference {
    /// Whether a changed fact may give stored values another meaning.
    pub(super) const fn may_alter(&self) -> bool {
        let SchemaChange::Fact(fact) = &self.change else { return false };
        match (self.place, fact) {
            (Place::Answer | Place::Call, _) => false,
            // A send, a reminder or a workflow may keep a message.
            (_, FactChange::OtherVisitor { .. }) => true,
            (Place::Message, _) => false,
            (_, FactChange::NotWritten | FactChange::WrittenOtherwise | FactChange::OtherDefault) => true,
            (
                _,
                FactChange::Dropped
                | FactChange::OtherStart
                | FactChange::HiddenDefault
                | FactChange::VaryingDefault,
            ) => false,
        }
    }

    /// `None` for a change that does not matter in its place.
    pub(super) fn class(&self) -> Option<DifferenceClass> {
        let class = self.change.class();
        match (self.place, &self.change) {
            (Place::Answer, _) => (class != Safe).then_some(Unchecked),
            (Place::Message, _) if class >= Refuses => Some(Unchecked),
            (Place::Call, SchemaChange::MovedFields { .. }) => Some(class),
            // A value of another type fails to decode, which costs only a call.
            (Place::Call, _) => Some(class.min(Refuses)),
            (Place::Entity | Place::Row | Place::Message | Place::Command, _) => Some(class),
        }
    }
}

impl SchemaChange {
    /// Its class if it is in stored data. One that may alter that data has this class only in a roll-back.
    pub(super) const fn class(&self) -> DifferenceClass {
        match self {
            Self::NewIndex | Self::RemovedIndex | Self::ChangedIndex | Self::ChangedUnique => Safe,
            Self::OtherTrait
            | Self::RemovedUnique
            | Self::DeclaredCollection
            | Self::Untraceable
            | Self::WiderFloat
            | Self::OtherCode
            | Self::LostDefault => Unchecked,
            Self::NewKind
            | Self::NewMachine
            | Self::NewPart
            | Self::NewMessage
            | Self::NewUnique
            | Self::ConvertedCollection
            | Self::RemovedCollection
            | Self::NewAlias => OneWay,
            Self::LackingKind { .. }
            | Self::ReplacedKind { .. }
            | Self::LackingJobs
            | Self::LackingMachine
            | Self::LackingPart
            | Self::LackingMessage
            | Self::LackingCollection { .. }
            | Self::LackingTarget
            | Self::LackingAlias { .. } => Refuses,
            // A replica stops at a command that it cannot read, so one of the two programs would lose all its replicas.
            Self::OtherFieldCount { .. } => Misreads,
            Self::RemovedTarget | Self::PartlyConverted | Self::MovedFields { .. } => Misreads,
            Self::Key { class, .. } => *class,
            Self::Retyped { reading, .. } => match reading {
                Readability::All => OneWay,
                Readability::Some => Refuses,
                Readability::Unknown => Unchecked,
                Readability::Wrong => Misreads,
            },
            Self::NewField(field) => field.class(),
            Self::LackingField(field) => field.class(),
            Self::Fact(FactChange::NotWritten) => Refuses,
            Self::Fact(_) => Unchecked,
        }
    }

    /// Whether the new type surely decodes each stored value. The value may still not last.
    pub(super) const fn decodes(&self) -> bool {
        matches!(self.class(), Safe | OneWay)
            || matches!(self, Self::WiderFloat | Self::LackingField(LackingField::Unlisted))
    }
}

impl NewField {
    const fn class(&self) -> DifferenceClass {
        match self {
            Self::WithDefault => Safe,
            Self::BesideLeftOut { .. } => OneWay,
            Self::WithoutDefault | Self::Renamed { .. } => Misreads,
            Self::WithUnknownDefault
            | Self::MaybeRenamed
            | Self::InMessage
            | Self::ReusedName
            | Self::InStateAndEvent
            | Self::InListOfRow
            | Self::NeverWritten
            | Self::TwoDefaults
            | Self::VaryingDefault => Unchecked,
        }
    }
}

impl LackingField {
    const fn class(&self) -> DifferenceClass {
        match self {
            Self::Listed | Self::Kept | Self::Ignored => Safe,
            Self::Unlisted | Self::UnlistedParameter => Unchecked,
            Self::WithoutDefault => OneWay,
            Self::Denied | Self::InConvertedRow | Self::BesideLeftOut { .. } => Refuses,
        }
    }
}
