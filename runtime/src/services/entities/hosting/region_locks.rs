//! The locks of a region, and what it does for the messages that wait.

use synod_protocols::Timestamp;

use crate::services::entities::transactions::link_turn::EntityLocks;

#[derive(Default)]
pub(crate) struct RegionLocks {
    pub(super) table: EntityLocks,
    /// Whether a lock was released, or a message began to wait, since the waiting ones were looked at.
    pub(super) has_changed: bool,
    /// When the message that is being handled first waited.
    pub(super) resumed_since: Option<Timestamp>,
    /// The records that waiting messages need together, in their order.
    pub(super) wanted: Vec<String>,
    pub(super) is_reading: bool,
    pub(super) has_timer: bool,
}
