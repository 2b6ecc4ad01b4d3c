//! Deletes a result or an idempotency key of release 0.2.0, which stored a reminder for that.
//!
//! The recording `ledgers-of-a-cluster` has such a key.

use crate::error::Cause;
use crate::services::entities::hosting::region::Region;
use crate::services::entities::persistence::change::{EntityAction, ShardChange};
use crate::services::entities::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn};
use crate::services::entities::turn_failure::Unhandled;

impl Region {
    pub(in crate::services::entities::hosting) fn expire_record(
        &mut self,
        message: SideMessage<'_>,
    ) -> Result<CallOutcome, Unhandled> {
        let is_own = message.origin.id.sender == self.own_sender;
        let record = std::str::from_utf8(&message.call.body).ok().filter(|_| is_own);
        let name = record.ok_or(Cause::Denied)?.to_owned();
        self.keys.forget(&name);
        let changes = vec![ShardChange::Entity { name, deed: EntityAction::Delete }];
        Ok(self.reply(message, SideTurn { changes, ..SideTurn::default() }))
    }
}
