//! The message by which a member puts states and rows into an entity. Clients cannot send it.

use actix::Message;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

use crate::actor::number_of;
use crate::wire::WireId;

pub(crate) const PUT_LINES: u32 = number_of(PutLines::ID);

/// Lines of an export, which the host reads with its own types in one turn. The answer has an outcome for each.
///
/// A host refuses a line with an unknown field. So a further condition, such as the expected old value, can be a field of the line.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Vec<LineOutcome>")]
#[wire(id = "synod.entities.Put")]
pub(crate) struct PutLines {
    /// At most one has a state.
    pub(crate) lines: Vec<String>,
    pub(crate) overwrites: bool,
    /// Whether its transaction has the claims of [`LineOutcome::Unclaimed`].
    pub(crate) has_claims: bool,
}

#[derive(Clone, Wire, Serialize, Deserialize)]
pub(crate) enum LineOutcome {
    Written,
    /// The entity has this value already.
    Unchanged,
    Refused(String),
    /// Nothing changed. The state needs these unique values: each name, with the id of its claim.
    Unclaimed(Vec<(String, String)>),
}
