//! The state with which an entity began. It is stored before the first event, so that a later `Default` cannot change the entity.
//!
//! It is a saved state that replaces no event, so it has no count, and no entry in a feed. It lacks the wide header: the entity's events may
//! have overwritten any of its fields, so a field that seems renamed is no reason to refuse the entity.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use synod_wire::{has_wide_header, in_order_of};

use crate::persistence::change::EntityAction;

/// A starting state may take this part of a round, so that it never makes a small message too large.
const ROUND_PARTS: usize = 8;

/// What a turn stores before its first event.
pub(crate) enum StartingState {
    /// The turn is not stored.
    Disabled,
    /// The entity has a record.
    Unneeded,
    /// Its state is too large, or does not read back.
    Unstorable,
    /// The entity is new or deleted, and has no event yet.
    Awaited,
    /// With the tag of its version.
    Encoded(Bytes),
}

impl StartingState {
    /// The entity has no record from here on.
    pub(crate) fn begin(&mut self) {
        if !matches!(self, Self::Disabled) {
            *self = Self::Awaited;
        }
    }

    /// Call it before each event. `encode` gives `None` for a state that is too large or does not read back.
    pub(crate) fn note(&mut self, encode: &dyn Fn() -> Option<Bytes>) {
        if matches!(self, Self::Awaited) {
            *self =
                catch_unwind(AssertUnwindSafe(encode)).ok().flatten().map_or(Self::Unstorable, Self::Encoded);
        }
    }

    /// The state to store.
    pub(crate) fn bytes(&self, round_bytes_max: usize) -> Option<&Bytes> {
        let Self::Encoded(state) = self else { return None };
        (state.len() <= round_bytes_max / ROUND_PARTS).then_some(state)
    }

    /// Whether the entity began in this turn, and has to do without.
    pub(crate) fn is_lost(&self, round_bytes_max: usize) -> bool {
        matches!(self, Self::Unstorable | Self::Encoded(_)) && self.bytes(round_bytes_max).is_none()
    }

    /// Puts it before the actions that follow the turn's last deletion.
    pub(crate) fn insert_into(&self, actions: &mut Vec<EntityAction>, round_bytes_max: usize) {
        let Some(state) = self.bytes(round_bytes_max) else { return };
        let deletion = actions.iter().rposition(|it| matches!(it, EntityAction::Delete));
        actions.insert(deletion.map_or(0, |at| at + 1), EntityAction::State(state.clone()));
    }
}

/// Whether a stored state without its tag may be a starting state.
pub(crate) const fn may_be_start(stored: &[u8]) -> bool {
    !has_wide_header(stored)
}

/// Whether such a state is the encoded `Default`. Equal maps may differ in their order.
pub(crate) fn is_default(stored: &[u8], default: &[u8]) -> bool {
    stored == default || (stored.len() == default.len() && stored == in_order_of(default, stored))
}
