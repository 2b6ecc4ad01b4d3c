//! Deletes a result or an idempotency key of release 0.2.0, which stored a reminder for that.
//!
//! The recording `ledgers-of-a-cluster` has such a key.

use synod_wire::error::Cause;

use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn};
use crate::host::region::Region;
use crate::model::turn_failure::Unhandled;
use crate::persistence::change::{EntityAction, ShardChange};

impl Region {
    pub(in crate::host) fn expire_record(
        &mut self,
        message: SideMessage<'_>,
    ) -> Result<CallOutcome, Unhandled> {
        let is_own = message.origin.id.sender == self.own_sender;
        let record = std::str::from_utf8(&message.call.body).ok().filter(|_| is_own);
        let name = record.ok_or(Cause::Denied)?.to_owned();
        self.tenure.keys.forget(&name);
        let changes = vec![ShardChange::Entity { name, deed: EntityAction::Delete }];
        Ok(self.reply(message, SideTurn { changes, ..SideTurn::default() }))
    }
}
