//! The messages by which the node that takes a backup reads the parts of other nodes.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};

/// Asks for the names of the parts that a node knows.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Vec<String>, String>")]
#[wire(id = "synod.backup.List")]
pub struct ListParts;

/// Asks for a node's durable queues that have unconfirmed messages, as a sentence calls them.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Vec<String>")]
#[wire(id = "synod.backup.Queues")]
pub struct ListQueues;

/// Asks a node to prepare a part as the export `(id, 0)`. The answer is `false` if another node has to give it.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<bool, String>")]
#[wire(id = "synod.backup.Open")]
pub struct OpenExport {
    pub id: u64,
    pub part: String,
}

/// Asks for the piece with this number, from 1 on. The last one may be asked for again.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<ExportPiece, String>")]
#[wire(id = "synod.backup.Read")]
pub(crate) struct ReadExport {
    pub(crate) id: u64,
    pub(crate) slot: u64,
    pub(crate) number: u64,
}

/// Renews the lease of all exports with this id, or drops them.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "synod.backup.Lease")]
pub(crate) struct LeaseExports {
    pub(crate) id: u64,
    pub(crate) is_needed: bool,
}

/// The next piece of an export.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub enum ExportPiece {
    /// The data that follows belongs to this section.
    Section {
        part: String,
        section: u32,
        /// Whether it is a shard of a cut that is a moment.
        #[serde(default)]
        is_moment: bool,
    },
    /// Without bytes, it only shows progress. Earlier releases add nothing to the file for it.
    Data {
        #[serde(with = "synod_wire::slice")]
        bytes: Bytes,
    },
    End,
    /// The part lacks what only these members have. Only stores send it.
    Silent {
        members: Vec<String>,
    },
}

/// Sets or renews the pin of a place on a node. The answer lists its replicas that continuous backups cover, sorted by name.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Vec<GroupProgress>")]
#[wire(id = "synod.backup.Pin")]
pub struct PinLogs {
    pub settings: PinSettings,
    /// `None` leaves the pin where it is.
    pub saved: Option<SavedMarks>,
}

/// A node also stores these, in the file `pins`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct PinSettings {
    pub place: String,
    pub bytes_max: u64,
    pub purge_wait_ms: u64,
}

/// The point of the last segment in a place.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub struct SavedMarks {
    pub taken_ms: u64,
    /// The name of each service, and its mark.
    pub groups: Vec<(String, u64)>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub struct GroupProgress {
    pub service: String,
    /// The last entry that has to be saved.
    pub written: u64,
    pub applied: u64,
}

/// Asks a node to prepare committed entries as the export `(id, slot)`. The answer is `None` if its replica is behind.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<EntriesAnswer>")]
#[wire(id = "synod.backup.Entries")]
pub struct OpenEntries {
    pub id: u64,
    pub slot: u64,
    pub service: String,
    pub after: u64,
    pub upto: u64,
    /// That of the entry `after`, or 0.
    pub checksum: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub enum EntriesAnswer {
    /// With the checksum of the entry `upto`, or 0.
    Opened { checksum: u32 },
    /// The log begins later.
    Dropped,
    /// The log has another entry at `after`.
    Diverged,
}

interface!(
    pub ExportApi = "synod.backup" {
        ListParts, OpenExport, ReadExport, LeaseExports, PinLogs, OpenEntries, ListQueues
    }
);

/// The name of the actor on a node.
pub(crate) fn server_on(node: &str) -> String {
    format!("synod/backup/{node}")
}
