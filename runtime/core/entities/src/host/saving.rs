//! Decides when an entity's state replaces its events, and enforces the limits of both.
//!
//! A state is not saved if that would lose something: if this version does not know all that is stored, or the state does not read back. The
//! events stay then, up to a limit.

use bytes::Bytes;
use synod_wire::error::Cause;

use crate::model::entity::EVENT_BYTES_MAX;
use crate::model::kinds::registry::ErasedEntity;
use crate::model::turn_failure::Failed;
use crate::persistence::change::EntityAction;
use crate::persistence::record::EntityRecord;

/// After how many events, or bytes of them, the state is saved in their place.
const INTERVAL: (u32, usize) = (100, 256 << 10);
/// Maximum number of events, and of their bytes, while the state cannot be saved.
const UNSAVED_MAX: (u32, usize) = (100_000, 16 << 20);
/// From so many on, the host reports a problem.
const UNSAVED_WARNING: (u32, usize) = (UNSAVED_MAX.0 / 10, UNSAVED_MAX.1 / 10);
/// The state is measured when it would be too large if each byte of an event added so many.
const GROWTH: usize = 4;
const LATER_FIELD: &str = "a save may lose a field of a later program: run that program, or list the field that `check` names in Entity::REMOVED";

/// What is stored of an entity that is awake.
pub(crate) struct Saving {
    /// How many events the saved state replaces.
    saved: u64,
    /// How many events follow it, and their bytes.
    unsaved: (u32, usize),
    /// At how many the next save is tried.
    due: (u32, usize),
    /// The size of the encoded state when it was last measured.
    size: usize,
    /// Bytes of events since then.
    unmeasured: usize,
    /// A stored field or variant that this version does not know.
    unknown: Option<Box<str>>,
    /// Whether a later program may compute a field from the unsaved events.
    keeps_events: bool,
    /// Whether a state is saved.
    has_state: bool,
    /// In a kind with a history: the record until its first change, which may need it as a base.
    pub(super) woken_from: Option<Box<EntityRecord>>,
}

/// What a message does to the saved state.
pub(crate) enum Save {
    NotDue,
    /// This state replaces the events.
    State(Bytes),
    /// The events stay, for this reason.
    Skipped(String),
}

impl Saving {
    /// For an entity that woke up from `record`, whose state replaces `saved` events.
    pub(crate) fn new(entity: &dyn ErasedEntity, record: Option<&EntityRecord>, saved: u64) -> Self {
        let unsaved = record.map(EntityRecord::unsaved).unwrap_or_default();
        let size = match unsaved {
            (0, _) => record.and_then(|record| record.read().0).map_or(0, <[u8]>::len),
            _ => entity.size(),
        };
        let has_state = record.is_some_and(|record| record.read().0.is_some());
        Self {
            has_state,
            woken_from: None,
            saved,
            unsaved,
            due: INTERVAL,
            size,
            unmeasured: 0,
            unknown: entity.unknown().map(Box::from),
            keeps_events: false,
        }
    }

    /// Never replaces the events, because a later program may compute a field from them that this one lacks.
    pub(crate) const fn keep_events(&mut self) {
        if self.unsaved.0 > 0 && self.unknown.is_none() {
            self.due = UNSAVED_MAX;
            self.keeps_events = true;
        }
    }

    pub(crate) const fn saved(&self) -> u64 {
        self.saved
    }

    /// About how many bytes the encoded state has, with the record that is kept for a base.
    pub(crate) fn state_bytes(&self) -> usize {
        self.size + self.unmeasured + self.woken_from.as_ref().map_or(0, |it| it.bytes().len())
    }

    pub(crate) fn unknown(&self) -> Option<&str> {
        self.unknown.as_deref()
    }

    pub(crate) fn event_number(&self) -> u64 {
        self.saved + u64::from(self.unsaved.0)
    }

    /// Makes `number` that of the next event, unless it is used. Gives how many numbers that passes over. A state has to follow.
    pub(crate) fn skip_to(&mut self, number: u64) -> u64 {
        let skipped = number.saturating_sub(self.event_number() + 1);
        if skipped > 0 {
            self.saved += skipped;
            // The record would become a base at a number that it never had.
            self.woken_from = None;
        }
        skipped
    }

    /// Measures the state if the next event causes a save, which then shows whether its message made the state larger.
    pub(crate) fn prepare(&mut self, entity: &dyn ErasedEntity) {
        if self.unmeasured > 0 && self.unsaved.0 + 1 >= self.due.0 {
            (self.size, self.unmeasured) = (entity.size(), 0);
        }
    }

    /// Counts what a message did. `room` is the largest state that the shard's log takes. After an error, the entity has to wake up anew.
    pub(crate) fn count(
        &mut self,
        entity: &dyn ErasedEntity,
        actions: &[EntityAction],
        room: usize,
    ) -> Result<Save, Failed> {
        let before = self.unsaved;
        for action in actions {
            match action {
                EntityAction::Event(event) => {
                    self.unsaved = (self.unsaved.0.saturating_add(1), self.unsaved.1 + event.len());
                    self.unmeasured += event.len();
                }
                EntityAction::Delete => *self = Self::new_after(0, 0),
                // An imported state counts as one event.
                EntityAction::State(state) => {
                    self.saved += 1;
                    self.replace_events(state.len());
                }
                EntityAction::Keep { .. }
                | EntityAction::Send(_)
                | EntityAction::Remind { .. }
                | EntityAction::Forget(_) => {}
            }
        }
        if self.unmeasured == 0 || (self.unsaved == before && !actions.contains(&EntityAction::Delete)) {
            return Ok(Save::NotDue);
        }
        let is_due = reaches(self.unsaved, self.due) || reaches(self.unsaved, UNSAVED_MAX);
        if !is_due && self.size + GROWTH * self.unmeasured <= EVENT_BYTES_MAX {
            return Ok(Save::NotDue);
        }
        let state = (is_due && self.unknown.is_none() && !self.keeps_events).then(|| entity.state());
        let size = if let Some(Ok(state)) = &state { state.len() } else { entity.size() };
        if size > EVENT_BYTES_MAX && size > self.size && !matches!(state, Some(Ok(_))) {
            let reason = format!("its state would have {size} bytes, and the maximum is {EVENT_BYTES_MAX}");
            return Err(Failed::at_limit(Cause::TooLarge, reason));
        }
        let shrinks = size < self.size && self.size > EVENT_BYTES_MAX;
        (self.size, self.unmeasured) = (size, 0);
        let (cause, reason) = match (state, &self.unknown) {
            _ if !is_due => return Ok(Save::NotDue),
            (Some(Ok(state)), _) if size <= room => {
                self.replace_events(size);
                return Ok(Save::State(state));
            }
            (_, Some(name)) => (Cause::Decode, unknown_reason(name)),
            _ if self.keeps_events => (Cause::Decode, LATER_FIELD.to_owned()),
            _ if size > EVENT_BYTES_MAX => {
                (Cause::TooLarge, format!("its state has {size} bytes: make it smaller"))
            }
            _ if size > room => {
                (Cause::TooLarge, format!("its state has {size} bytes: raise raft.max_uncommitted_bytes"))
            }
            _ => (
                Cause::Encode,
                "its state does not read back: nest it less deeply, or change its serde attributes"
                    .to_owned(),
            ),
        };
        self.due = (self.unsaved.0.saturating_add(INTERVAL.0), self.unsaved.1 + INTERVAL.1);
        if reaches(before, UNSAVED_MAX) && !shrinks {
            return Err(Failed::at_limit(cause, format!("it has too many events, because {reason}")));
        }
        Ok(Save::Skipped(reason))
    }

    /// Why the state is not saved, once a save has failed and the events have a tenth of their limit.
    pub(crate) fn warning(&self) -> Option<String> {
        if self.due == INTERVAL || !reaches(self.unsaved, UNSAVED_WARNING) {
            return None;
        }
        let (events, mebibytes) = (UNSAVED_MAX.0, UNSAVED_MAX.1 >> 20);
        let reason = match self.unknown() {
            Some(name) => unknown_reason(name),
            None if self.keeps_events => LATER_FIELD.to_owned(),
            None => "its state is too large or does not read back: see the log".to_owned(),
        };
        Some(format!("its writes fail from {events} events or {mebibytes} MiB on, because {reason}"))
    }

    /// Whether the entity has a record.
    pub(crate) const fn is_stored(&self) -> bool {
        self.has_state || self.unsaved.0 > 0
    }

    /// The state to save, if the entity has no record. One with rows needs that to be listed and counted.
    pub(crate) fn first_state(&mut self, entity: &dyn ErasedEntity) -> Result<Option<Bytes>, Failed> {
        if self.is_stored() {
            return Ok(None);
        }
        let state = entity
            .state()
            .map_err(|cause| Failed::at_limit(cause, "its default state cannot be saved".to_owned()))?;
        self.replace_events(state.len());
        Ok(Some(state))
    }

    /// A state of this size is saved in place of all events.
    pub(crate) fn replace_events(&mut self, size: usize) {
        *self = Self { has_state: true, ..Self::new_after(self.event_number(), size) };
    }

    const fn new_after(saved: u64, size: usize) -> Self {
        Self {
            saved,
            unsaved: (0, 0),
            due: INTERVAL,
            size,
            unmeasured: 0,
            unknown: None,
            keeps_events: false,
            has_state: false,
            woken_from: None,
        }
    }
}

fn unknown_reason(name: &str) -> String {
    format!(
        "this version does not know the stored field or variant {name:?}: run the version that wrote it, or list it in Entity::REMOVED"
    )
}

const fn reaches((events, bytes): (u32, usize), limit: (u32, usize)) -> bool {
    events >= limit.0 || bytes >= limit.1
}
