//! The messages of live reads between a reader's node and a host.

use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::number_of;
use synod_macros::Wire;
use synod_wire::JsonForm;

use crate::model::turn_rows::{KeyRevisions, PagesRead};

/// The number of a [`LiveAsk`]. Release 8216cee refuses it, and runs no method.
pub(crate) const LIVE_ASK: u32 = number_of("synod.entities.Live");
/// How long a host holds a [`PollWatches`] while nothing changes.
pub(crate) const POLL_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of questions in a poll, and in its reply.
pub(crate) const BATCH_MAX: usize = 16_384;

/// Wraps a message to an entity. The host answers it only if it changes nothing, and sets a watch in the same turn.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LiveAsk {
    pub(crate) watch: WatchId,
    pub(crate) message: u32,
    pub(crate) body: Bytes,
    pub(crate) follows: bool,
    /// The key of the last row that a follower has.
    pub(crate) after: Option<Bytes>,
    /// The form of message and answer, for a route. With one the ask has named fields, so that release 20efa77 ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) json: Option<JsonForm>,
    /// Whether a typed read goes to a page. The host then answers in the strict form. The ask has named fields too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_shown: bool,
    /// How many of the last rows a follower without a cursor wants. The ask has named fields too, and release 606ea518 ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tail: Option<usize>,
    /// Whether a follower can read the `revisions` of an answer. The ask has named fields too, and release 0.4.0 ignores it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) wants_revisions: bool,
    /// For the columns of a list: [`ListWatch::ask`], or zero if the list is not live. The ask has named fields too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) list_ask: Option<u64>,
}

/// The watch of a live list in each of its shards.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct ListWatch {
    pub(crate) id: WatchId,
    /// It grows with each ask of the list. The requests of one ask add to the watch, and a later ask replaces it.
    pub(crate) ask: u64,
}

/// A host's queue in which a watch fires, and a shard through which to poll it.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct WatchQueue {
    pub(crate) host: String,
    pub(crate) id: u64,
    pub(crate) shard: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Wire)]
pub(crate) struct WatchId {
    /// The random name of the reader's process.
    pub(crate) process: u64,
    /// That process never uses it again.
    pub(crate) question: u64,
}

impl LiveAsk {
    /// `None` for the columns of a list that is not live. A read of one entity has the same watch at each ask.
    pub(crate) fn list_watch(&self) -> Option<ListWatch> {
        (self.list_ask != Some(0))
            .then_some(ListWatch { id: self.watch, ask: self.list_ask.unwrap_or_default() })
    }
}

impl WatchId {
    /// Set in `question` if each of its readers belongs to a client with many or large reads. Earlier releases take it as part of the number.
    pub(crate) const HEAVY: u64 = 1 << 63;

    pub(crate) const fn is_heavy(self) -> bool {
        self.question & Self::HEAVY != 0
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum LiveReply {
    Answer {
        encoded: Bytes,
        pages: PagesRead,
        /// The host, and its queue in which the watch fires.
        queue: (String, u64),
        /// A restore or a forced recovery of the shard raises it.
        era: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revisions: Option<KeyRevisions>,
    },
    NotReadOnly,
    Overloaded,
    /// Only for the columns of a list. The entity is not stored any more.
    Gone,
}

/// Asks any region of a thread for the watches that have fired. `None` if the queue is lost.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<FiredWatches>")]
#[wire(id = "synod.entities.PollWatches")]
pub(crate) struct PollWatches {
    pub(crate) process: u64,
    pub(crate) queue: u64,
    /// The `position` of the last reply. The host keeps later entries, so a lost or late poll takes none away.
    pub(crate) position: u64,
    /// Questions that have no reader any more.
    pub(crate) dropped: Vec<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct FiredWatches {
    pub(crate) questions: Vec<u64>,
    pub(crate) position: u64,
}
