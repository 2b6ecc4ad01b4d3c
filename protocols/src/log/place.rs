//! The place of a machine's record in the shared log.
//!
//! Not an address on the disk: the log decides where bytes go.

use serde::{Deserialize, Serialize};

use crate::types::{LogIndex, LogTime, Term};

/// Where a record lives in the shared log, which is how the log knows whether it is still of use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// An entry of the machine's replicated log. Writing an index again replaces it and everything above it.
    Entry(LogIndex),
    /// A cell of the machine: of several records with one key, the last one wins.
    Cell(u64),
}

impl Place {
    /// The key of the cell that says up to where a log may be forgotten without a snapshot: a queue's progress, the base of a log whose
    /// machine holds no data. See [`Placed::forgets_upto`].
    pub const ANCHOR: u64 = u64::MAX;
}

/// A record that knows its place.
pub trait Placed {
    /// Where the record lives.
    fn place(&self) -> Place;

    /// The term and the log time of an entry; zero for a machine whose entries have none.
    fn stamp(&self) -> (Term, LogTime) {
        (Term::ZERO, LogTime::ZERO)
    }

    /// Whether a machine that starts has to be given this entry whole. What it is not given it can read back with
    /// [`crate::protocol::LogWork::Load`].
    fn is_read_at_start(&self) -> bool {
        true
    }

    /// The index up to which the log may be forgotten once this cell is written. Only for the cell [`Place::ANCHOR`].
    fn forgets_upto(&self) -> Option<LogIndex> {
        None
    }
}

/// The record of a protocol that keeps nothing: there is none. A node without a directory hosts such a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoRecord {}

impl Placed for NoRecord {
    fn place(&self) -> Place {
        match *self {}
    }
}
