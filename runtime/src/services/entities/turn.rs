//! One message to an entity that is awake: runs its handler, and turns what it did into changes for the log.
//!
//! Hosts and the test kit share it.

use bytes::Bytes;

use crate::error::Cause;
use crate::services::entities::annotations::{changes_of, set_count};
use crate::services::entities::change::{Change, Deed};
use crate::services::entities::entity::Turn;
use crate::services::entities::kinds::{Failed, Received};
use crate::services::entities::residents::Resident;
use crate::services::entities::saving::Save;

/// Maximum size of the events, sends and reminders of one message.
const DEEDS_BYTES_MAX: usize = 3 << 20;
/// Bytes that the name, twice, and the count take beside a saved state, at most.
const STATE_HEAD_BYTES: usize = 2_400;

/// What a message changes, in two parts that may go into different rounds.
#[derive(Default)]
pub(super) struct Changed {
    pub(super) deeds: Vec<Change>,
    /// The state that replaces the events, and their count.
    pub(super) state: Vec<Change>,
    /// Why the state is not saved although that is due.
    pub(super) unsaved: Option<String>,
}

/// Lets an entity handle a message, and gives the answer. Its state is saved if that is due and fits into a round of `round_bytes_max`.
pub(super) fn run_turn(
    resident: &mut Resident,
    call: Received<'_>,
    mut turn: Turn,
    round_bytes_max: usize,
) -> Result<(Bytes, Changed), Failed> {
    let Resident { entity, saving, .. } = resident;
    saving.prepare(&**entity);
    turn.event_number = saving.event_number();
    let (answer, mut changed) = (entity.receive(call, &mut turn)?, Changed::default());
    let Turn { name, deeds, .. } = turn;
    check_size(deeds.iter().map(Deed::size).sum(), DEEDS_BYTES_MAX)?;
    let has_count = saving.saved() > 0 && deeds.contains(&Deed::Delete);
    match saving.count(&**entity, &deeds, round_bytes_max.saturating_sub(STATE_HEAD_BYTES))? {
        Save::NotDue => {}
        Save::State(state) => {
            changed.state.extend(changes_of(&name, Deed::State(state)));
            changed.state.push(set_count(&name, saving.saved()));
        }
        Save::Skipped(reason) => changed.unsaved = Some(reason),
    }
    changed.deeds.extend(deeds.into_iter().flat_map(|deed| changes_of(&name, deed)));
    changed.deeds.extend(has_count.then(|| set_count(&name, 0)));
    Ok((answer, changed))
}

/// Fails if the changes of one message take more than `most` bytes.
pub(super) fn check_size(bytes: usize, most: usize) -> Result<(), Failed> {
    if bytes <= most {
        return Ok(());
    }
    let reason = format!("its events, sends and reminders take {bytes} bytes, and the maximum is {most}");
    Err(Failed::at_limit(Cause::TooLarge, reason))
}
