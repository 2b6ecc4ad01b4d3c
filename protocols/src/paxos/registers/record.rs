//! The records of a node with registers, by key. The empty key holds the record that concerns all registers.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::paxos::acceptor::Acceptor;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::known_members::KnownMembers;
use crate::protocol::{Place, Placed};

/// What stands before the key of a record that says where a tombstone is. Keys of users do not begin with a zero byte.
pub(crate) const MARK: &[u8] = b"\0-";

/// The first key after those of tombstones, and before those of registers.
pub(crate) const REGISTERS: &[u8] = b"\0.";

/// The register that has the members.
pub(crate) const MEMBERS: &[u8] = b"\0members";

/// The key of the record that says that there is a tombstone.
pub(crate) fn mark_of(key: &[u8]) -> Bytes {
    [MARK, key].concat().into()
}

/// One record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// What this node has promised and accepted for one register.
    Register(Acceptor<Cell>),
    /// Who the other members are, and whether this one votes.
    Acquaintances(KnownMembers),
    /// There is a tombstone. Kept under a key of its own, so that tombstones are found without a search.
    Mark,
}

impl Placed for Record {
    /// Never asked for: all of them are kept by key.
    fn place(&self) -> Place {
        Place::Cell(0)
    }
}
