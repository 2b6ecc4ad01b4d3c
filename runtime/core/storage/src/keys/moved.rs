//! Records that cleaning has appended again, on their way into the index.

use synod_wire::address::MachineId;

use crate::keys::memory::index::RecordSummary;
use crate::keys::memory::view::KeysView;
use crate::keys::record::{RecordAction, RecordPlace};

/// A record that was appended again, until that is durable and the index may lead to it.
pub(crate) struct Moved {
    pub(crate) action: RecordAction,
    pub(crate) machine: MachineId,
    pub(crate) key: Box<[u8]>,
    pub(crate) length: u32,
    pub(crate) before: RecordPlace,
    pub(crate) from: RecordPlace,
    pub(crate) to: RecordPlace,
}

impl Moved {
    /// Lets the index lead to the copy, unless the record was overwritten since.
    pub(crate) fn take_effect(&self, view: &mut KeysView) {
        let Self { action, machine, length, before, from, to, .. } = *self;
        let trace = RecordSummary { action, machine, key: &self.key, place: to, length, before };
        let found = view.index.find(machine, &self.key);
        if action != RecordAction::Put || found.is_some_and(|value| value.record == from) {
            view.index.apply(&trace);
        }
    }
}
