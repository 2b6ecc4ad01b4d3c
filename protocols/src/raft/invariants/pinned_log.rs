//! A replica with room on its disk forgets no entry that an unbounded pin covers, unless it is purged or replaced by a peer's snapshot.

use std::collections::BTreeMap;

use crate::raft::Raft;
use crate::sim::{Happening, Invariant, StepView, Violation};
use crate::types::{LogIndex, NodeId};

/// Remembers each node's life, the base of its log, and whether it had room.
#[derive(Clone, Debug, Default)]
pub(super) struct PinnedLog(BTreeMap<NodeId, (u64, LogIndex, bool)>);

impl<A> Invariant<Raft, A> for PinnedLog {
    fn check(&mut self, view: &StepView<'_, Raft, A>) -> Result<(), Violation> {
        let node = view.node();
        let pinned = node.machine().and_then(|it| Some((it, it.snapshots.pin.as_deref()?)));
        let Some((machine, pin)) = pinned.filter(|(_, pin)| pin.bytes_max == u64::MAX) else {
            self.0.remove(&node.id());
            return Ok(());
        };
        let base = machine.log.base().index;
        let Some((life, before, had_room)) = self.0.insert(node.id(), (node.life(), base, machine.space))
        else {
            return Ok(());
        };
        let is_replaced = machine.snapshots.installing.is_some()
            || view.happenings.iter().any(|it| matches!(it, Happening::LogReplaced(_)));
        let is_bound = life == node.life() && had_room && machine.space && !is_replaced;
        if is_bound && base > before.max(pin.after).max(pin.purged) {
            return Err(
                view.violation("pinned log", format!("compacted from {before} to {base} under {pin:?}"))
            );
        }
        Ok(())
    }
}
