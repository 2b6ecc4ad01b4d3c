//! Converts the earlier collections of a [`TestEntity`]. Unlike a host, it stores all pages or none.

use synod_wire::error::AskError;

use crate::model::collections::conversion::{conversion_changes, convert_all};
use crate::model::entity::{Entity, EntityTurn};
use crate::model::turn_failure::Unhandled;
use crate::testing::stored_state::StoredStateError;
use crate::testing::test_entity::TestEntity;

impl<E: Entity> TestEntity<E> {
    /// A turn that sees the converted rows. They are not stored.
    pub(super) fn preview(&self) -> Result<EntityTurn, StoredStateError> {
        let mut turn = self.turn();
        convert_all(&mut turn).map_err(|(_, reason)| StoredStateError(reason.unwrap_or_default()))?;
        Ok(turn)
    }

    /// Stores the converted rows, and gives the turn after that.
    pub(super) fn converted_turn(&mut self) -> Result<EntityTurn, AskError> {
        let mut turn = self.turn();
        if let Err((why, _)) = convert_all(&mut turn) {
            let Unhandled::Refused(refusal) = why else { unreachable!("all rows are in memory") };
            return Err(AskError::not_executed(refusal.cause()));
        }
        if turn.rows.changes.is_empty() {
            return Ok(turn);
        }
        self.write(conversion_changes(turn.rows));
        Ok(self.turn())
    }
}
