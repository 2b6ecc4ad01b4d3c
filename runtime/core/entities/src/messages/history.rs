//! The messages by which a member reads an entity's history and rebuilds its state. Clients cannot send them.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::number_of;
use synod_macros::Wire;
use synod_wire::WireId;

pub(crate) const HISTORY_REQUEST: u32 = number_of(HistoryRequest::ID);
/// The reminder that removes old events. It has no body.
pub(crate) const HISTORY_EXPIRY: u32 = number_of("synod.entities.ExpireEvents");

#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "HistoryReply")]
#[wire(id = "synod.entities.EventHistory")]
pub(crate) enum HistoryRequest {
    Read {
        after: u64,
        /// Whether the caller needs no readable events. Release 0.4.0 ignores it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_types: bool,
    },
    /// Replays one page. The last one also compares the states, and may write.
    Rebuild { from: Option<RebuildCursor>, writes: bool },
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum HistoryReply {
    /// The key, value and readable event of each row, and whether more may follow. An event is empty if the host cannot show it.
    Rows(Vec<(Bytes, Bytes, Bytes)>, bool),
    Partial(RebuildCursor),
    /// A state is empty if it is too large to show, or cannot be read.
    Rebuilt {
        base: u64,
        last: u64,
        differs: bool,
        before: Bytes,
        after: Bytes,
    },
    Refused(String),
}

/// The progress of a rebuild. Its caller keeps it, so the entity serves between two pages.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct RebuildCursor {
    /// Another owner may have another `apply`.
    pub(crate) tenure: u64,
    /// The last row. It is gone or has another checksum after a deletion of the entity.
    pub(crate) key: Bytes,
    pub(crate) checksum: u32,
    pub(crate) base: u64,
    pub(crate) last: u64,
    /// The state so far, or why only a later base can give one. `None` before the first page.
    pub(crate) state: Option<Result<Bytes, String>>,
}
