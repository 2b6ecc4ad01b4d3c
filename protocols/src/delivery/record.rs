//! The records of a durable producer: its messages, and how far they were confirmed.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::delivery::numbers::{Sequence, StreamId};
use crate::protocol::{Place, Placed};
use crate::types::{LogIndex, StoreId};

/// One record of the machine's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A message that was accepted.
    Accepted {
        /// Its place in the log: that in the stream, and behind what stood there before the stream.
        sequence: Sequence,
        /// What it says.
        payload: Bytes,
    },
    /// What is confirmed, in places of the log, beginning with nothing when the stream begins. It is written a little after the fact: what it
    /// lacks is sent again.
    Settled {
        /// The stream.
        stream: StreamId,
        /// Everything up to here is.
        upto: Sequence,
        /// And these, first and last of each run.
        beyond: Vec<(u64, u64)>,
        /// The store to which this was written; zero in records that do not say.
        #[serde(default = "unsaid")]
        store: StoreId,
        /// How many places of the log stand before the stream's first message. Left out where it is none.
        #[serde(default, skip_serializing_if = "is_none")]
        before: u64,
    },
}

const fn unsaid() -> StoreId {
    StoreId(0)
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it so")]
const fn is_none(before: &u64) -> bool {
    *before == 0
}

impl Placed for Record {
    fn place(&self) -> Place {
        match self {
            Self::Accepted { sequence, .. } => Place::Entry(LogIndex(sequence.0)),
            Self::Settled { .. } => Place::Cell(Place::ANCHOR),
        }
    }

    fn forgets_upto(&self) -> Option<LogIndex> {
        match self {
            Self::Accepted { .. } => None,
            Self::Settled { upto, .. } => Some(LogIndex(upto.0)),
        }
    }
}
