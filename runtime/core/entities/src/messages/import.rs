//! The message by which a member puts states and rows into an entity. Clients cannot send it.

use actix::Message;
use serde::{Deserialize, Serialize};
use synod_actors::actor::number_of;
use synod_macros::Wire;
use synod_wire::WireId;

pub(crate) const PUT_LINES: u32 = number_of(PutLines::ID);

/// Lines of an export, which the host reads with its own types in one turn. The answer has an outcome for each.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Vec<LineOutcome>")]
#[wire(id = "synod.entities.Put")]
pub(crate) struct PutLines {
    /// At most one has a state.
    pub(crate) lines: Vec<String>,
    pub(crate) overwrites: bool,
    /// Whether its transaction has the claims of [`LineOutcome::Unclaimed`].
    pub(crate) has_claims: bool,
    /// Makes the lines a patch, which has one outcome. It writes only with the version that its dry run gave.
    pub(crate) patch: Option<(PatchMode, Option<String>)>,
}

/// The meaning of a patch's lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Wire, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PatchMode {
    /// One line has some fields of a state or row.
    Merge,
    /// One line has all of them.
    Replace,
    /// One line names a row.
    Remove,
    /// They are the state and all rows.
    Restore,
}

#[derive(Clone, Wire, Serialize, Deserialize)]
pub(crate) enum LineOutcome {
    Written,
    /// The entity has this value already.
    Unchanged,
    Refused(String),
    /// Nothing changed. The state needs these unique values: each name, with the id of its claim.
    Unclaimed(Vec<(String, String)>),
    /// The report of a dry run, as JSON.
    Compared(String),
}
