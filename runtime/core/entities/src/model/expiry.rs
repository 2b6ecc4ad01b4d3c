//! Lets an entity expire. The expiry is a reminder that its host handles.

use std::time::{Duration, UNIX_EPOCH};

use synod_actors::actor::number_of;
use synod_wire::encode_body;

use crate::model::entity::{Entity, Live, millis};
use crate::persistence::change::EntityAction;
use crate::persistence::outbox::OutboxMessage;

/// The number of the reminder by which an entity expires. Its body is the date in milliseconds since 1970.
pub(crate) const ENTITY_EXPIRY: u32 = number_of("synod.entities.ExpireEntity");
/// The name of the reminder.
const EXPIRY: &str = "#expiry";

impl<E: Entity> Live<'_, E> {
    /// Removes the entity after this time, with its state, rows, workflows, reminders and index entries. Open workflows end without further steps.
    ///
    /// A later call replaces the time, and [`Live::delete`] cancels the expiry. A clock that jumps ahead does not shorten the time.
    pub fn expire_after(&mut self, time: Duration) {
        let now = self.turn.now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let action = expiry_reminder(&self.turn.name, millis(time), millis(now.saturating_add(time)));
        self.turn.add_action(action);
    }

    /// Cancels [`Live::expire_after`].
    pub fn cancel_expiry(&mut self) {
        self.forget(EXPIRY);
    }
}

/// The date is in the message. As the date of the reminder, it would let a clock that jumps ahead shorten the delay.
pub(crate) fn expiry_reminder(entity: &str, after_ms: u64, date_ms: u64) -> EntityAction {
    let posted = OutboxMessage { to: entity.to_owned(), message: ENTITY_EXPIRY, body: encode_body(&date_ms) };
    EntityAction::Remind { name: EXPIRY.to_owned(), after_ms, posted, date_ms: None }
}
