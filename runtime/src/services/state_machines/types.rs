//! The types of a declared state machine, before they are traced.

use crate::services::entities::MACHINE_SCHEMA;
use crate::services::state_machine::StateMachine;
use crate::wire::{DecodeError, Form, ProgramValue, SchemaNode, TraceFn, decode, probe_type, trace_value};

pub(super) const COMMAND: &str = "command";
pub(super) const STATE: &str = "state";
pub(super) const REMOVED: &str = "removed";

pub(super) type ReadState = fn(&[u8]) -> Result<Box<dyn ProgramValue>, DecodeError>;

pub(super) struct MachineTypes {
    pub(super) name: String,
    parts: Vec<(&'static str, TraceFn)>,
    pub(super) removed: &'static [&'static str],
    /// `None` for hand-written snapshots, whose format is unknown.
    pub(super) read_state: Option<ReadState>,
}

impl MachineTypes {
    pub(super) fn of<S: StateMachine>(name: &str) -> Self {
        let mut parts: Vec<(_, TraceFn)> =
            vec![(COMMAND, probe_type::<S::Command>), ("reply", probe_type::<S::Reply>)];
        let mut read_state: Option<ReadState> = None;
        // Only a `SerdeStateMachine` answers in this form, and its answer is its state.
        if matches!(S::ANSWER_FORM, Form::Named) {
            parts.push((STATE, probe_type::<S::Answer>));
            read_state = Some(|bytes| Ok(Box::new(decode::<S::Answer>(bytes, usize::MAX)?)));
        } else {
            parts.push(("query", probe_type::<S::Query>));
            parts.push(("answer", probe_type::<S::Answer>));
        }
        Self { name: name.to_owned(), parts, removed: S::REMOVED, read_state }
    }

    pub(super) fn schema(&self) -> SchemaNode {
        let mut parts = Vec::from_iter(self.parts.iter().map(|(name, trace)| trace_value(name, *trace)));
        if !self.removed.is_empty() {
            let node = |name: &&str| SchemaNode::new(&SchemaNode::escaped(name), "name", Vec::new());
            parts.push(SchemaNode::new(REMOVED, "names", self.removed.iter().map(node).collect()));
        }
        SchemaNode::new(&self.path(), "machine", parts)
    }

    /// The name of its schema, with which the path of each difference begins.
    pub(super) fn path(&self) -> String {
        format!("{MACHINE_SCHEMA}{}", SchemaNode::escaped(&self.name))
    }
}
