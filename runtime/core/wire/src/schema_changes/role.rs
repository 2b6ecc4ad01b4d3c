//! The role of each part of a schema, read from its stored name.

use crate::fingerprint::schema_node::SchemaNode;

/// The form of a kind that may use collections beside those in its schema.
pub const OPEN_KIND: &str = "kind with any collections";

/// Begins the names of a state machine's schema and facts. The name of a kind has no space.
pub const MACHINE_SCHEMA: &str = "state machine ";

/// What a schema describes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Kind,
    Machine,
}

/// A part of a kind, a collection or a state machine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role<'a> {
    State,
    /// With the end of its name, which the state of the same version has too.
    Event(&'a str),
    /// The code of one version. Only facts have it.
    Apply,
    Collection(&'a str),
    Key,
    Row,
    /// With the name of the collection from which this one is converted.
    Source(&'a str),
    Message,
    Index,
    Unique(&'a str),
    /// Its parts are the names in `REMOVED`.
    Removed,
    Command,
    /// The reply, query or answer of a state machine.
    Call,
    /// A part that a later release has added.
    Unknown,
}

/// Where the values of a part are. It decides how much a change of that part matters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// A state or an event.
    Entity,
    Row,
    Message,
    /// The answer of an entity's method.
    Answer,
    Command,
    /// The reply, query or answer of a state machine.
    Call,
}

impl Owner {
    /// `tree` is a schema, or has the facts of one.
    pub(super) fn of(tree: &SchemaNode) -> Self {
        if is_machine(tree) { Self::Machine } else { Self::Kind }
    }
}

impl<'a> Role<'a> {
    /// The role of the first part in a path that begins inside a kind, a collection or a state machine.
    pub(super) fn of(path: &'a str) -> Self {
        let part = path.split('/').next().unwrap_or_default();
        let (word, name) =
            path.split_once(' ').filter(|(word, _)| word.len() < part.len()).unwrap_or((part, ""));
        match word {
            "state" => Self::State,
            "event" => Self::Event(&part[word.len()..]),
            "apply" => Self::Apply,
            "collection" => Self::Collection(name),
            "key" => Self::Key,
            "row" => Self::Row,
            "source" => Self::Source(name),
            "message" => Self::Message,
            "index" => Self::Index,
            "unique" => Self::Unique(name),
            "removed" => Self::Removed,
            "command" => Self::Command,
            "reply" | "query" | "answer" => Self::Call,
            _ => Self::Unknown,
        }
    }

    pub(super) const fn place(self) -> Place {
        match self {
            Self::Collection(_) | Self::Key | Self::Row | Self::Source(_) => Place::Row,
            Self::Message => Place::Message,
            Self::Command => Place::Command,
            Self::Call => Place::Call,
            Self::State
            | Self::Event(_)
            | Self::Apply
            | Self::Index
            | Self::Unique(_)
            | Self::Removed
            | Self::Unknown => Place::Entity,
        }
    }
}

/// Whether it is the schema of a state machine, or has its facts.
pub fn is_machine(tree: &SchemaNode) -> bool {
    tree.name.starts_with(MACHINE_SCHEMA)
}
