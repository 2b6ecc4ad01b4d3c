//! The types of a declared state machine, before they are traced.

use synod_wire::schema_changes::kind_facts::KindFacts;
use synod_wire::schema_changes::role::MACHINE_SCHEMA;
use synod_wire::{
    DecodeError, Form, ProgramValue, Rewriter, SchemaNode, TraceFn, decode, probe_type, trace_value,
};

use crate::replicated::{OpenReplay, StateReplay};
use crate::state_machine::StateMachine;

const STATE: &str = "state";

pub(super) type ReadState = fn(&[u8]) -> Result<Box<dyn ProgramValue>, DecodeError>;

pub struct MachineTypes {
    pub name: String,
    parts: Vec<(&'static str, TraceFn)>,
    pub(super) removed: &'static [&'static str],
    /// `None` for hand-written snapshots, whose format is unknown.
    pub(super) state: Option<(ReadState, Rewriter)>,
    pub replay: OpenReplay,
}

impl MachineTypes {
    pub fn of<S: StateMachine>(name: &str) -> Self {
        let mut parts: Vec<(_, TraceFn)> =
            vec![("command", probe_type::<S::Command>), ("reply", probe_type::<S::Reply>)];
        let mut state = None;
        // Only a `SerdeStateMachine` answers in this form, and its answer is its state.
        if matches!(S::ANSWER_FORM, Form::Named) {
            parts.push((STATE, probe_type::<S::Answer>));
            let read: ReadState = |bytes| Ok(Box::new(decode::<S::Answer>(bytes, usize::MAX)?));
            state = Some((read, Rewriter::of::<S::Answer>()));
        } else {
            parts.push(("query", probe_type::<S::Query>));
            parts.push(("answer", probe_type::<S::Answer>));
        }
        Self { name: name.to_owned(), parts, removed: S::REMOVED, state, replay: StateReplay::open::<S> }
    }

    /// Its schema, and the facts of that.
    pub fn trees(&self) -> [SchemaNode; 2] {
        let mut parts = Vec::from_iter(self.parts.iter().map(|(name, trace)| trace_value(name, *trace)));
        if !self.removed.is_empty() {
            let node = |name: &&str| SchemaNode::new(&SchemaNode::escaped(name), "name", Vec::new());
            parts.push(SchemaNode::new("removed", "names", self.removed.iter().map(node).collect()));
        }
        let (schema, mut facts) = (SchemaNode::new(&self.path(), "machine", parts), KindFacts::default());
        if let Some((state, (_, rewriter))) = schema.part(STATE).zip(self.state) {
            // The cluster stores the initial state, so its values are no facts.
            facts.fields.examine(STATE, state, rewriter, None);
        }
        let facts = facts.into_tree(&schema);
        [schema, facts]
    }

    /// The name of its schema, with which the path of each difference begins.
    pub fn path(&self) -> String {
        format!("{MACHINE_SCHEMA}{}", SchemaNode::escaped(&self.name))
    }
}
