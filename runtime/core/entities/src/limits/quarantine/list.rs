//! The list of work that is suspected, set aside or skipped. It is a value without I/O.

use serde::{Deserialize, Serialize};

use crate::limits::quarantine::work::{ALL, UserWork, WorkSort};

/// Maximum number of entries. They fit into one row.
pub(crate) const ENTRIES_MAX: usize = 256;
/// How long an abort counts, and how long a projection skips an item.
pub(crate) const DAY_MS: u64 = 86_400_000;
/// How long a batch of a projection is suspected.
const BATCH_MS: u64 = 600_000;
/// After so many aborts, work is set aside.
const ABORTS_MAX: usize = 3;
/// After so many different messages or workflows of an entity have hung or aborted, the whole entity is set aside.
const PIECES_MAX: usize = 3;

/// Work that has hung or aborted a host, or that an operator has named.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SetAsideWork {
    /// Its entity, as `kind/id`.
    pub entity: String,
    /// `all`, `wake`, or a name that begins with `message/`, `workflow/` or `projection/`.
    pub work: String,
    /// What the hosts do with it.
    pub state: SetAsideState,
    /// Why it is listed.
    pub reason: String,
    /// When it aborted a host, in milliseconds since 1970.
    pub aborts_ms: Vec<u64>,
    /// When the entry expires. `None` if it stays until it is released.
    pub until_ms: Option<u64>,
}

/// What the hosts do with listed work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SetAsideState {
    /// They still run it.
    Suspected,
    /// They keep it, and do not run it.
    SetAside,
    /// They drop it.
    Skipped,
}

/// Ordered by entity and work. New fields have defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkList {
    pub(crate) entries: Vec<SetAsideWork>,
}

impl SetAsideState {
    /// The text of JSON and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Suspected => "suspected",
            Self::SetAside => "set_aside",
            Self::Skipped => "skipped",
        }
    }
}

impl SetAsideWork {
    pub(crate) fn new(entity: &str, work: &str, reason: &str) -> Self {
        let (entity, work, reason) = (entity.to_owned(), work.to_owned(), reason.to_owned());
        Self { entity, work, state: SetAsideState::SetAside, reason, aborts_ms: Vec::new(), until_ms: None }
    }

    pub(crate) fn suspected(self, now_ms: u64) -> Self {
        let until_ms = Some(now_ms + if self.is_batch() { BATCH_MS } else { DAY_MS });
        Self { state: SetAsideState::Suspected, until_ms, ..self }
    }

    /// Any item of a batch may be the cause, so a batch is only ever suspected. The projection then applies its items one by one.
    pub(crate) fn is_batch(&self) -> bool {
        UserWork::parse(&self.work).is_some_and(|work| work.sort == WorkSort::Batch)
    }

    pub(crate) fn is_current(&self, now_ms: u64) -> bool {
        self.until_ms.is_none_or(|until_ms| now_ms < until_ms)
    }

    fn absorb(&mut self, other: &Self) {
        if (other.state, other.until_ms) > (self.state, self.until_ms) {
            *self = Self { aborts_ms: std::mem::take(&mut self.aborts_ms), ..other.clone() };
        }
        self.aborts_ms.extend(&other.aborts_ms);
        self.aborts_ms.sort_unstable();
        self.aborts_ms.dedup();
        self.aborts_ms.truncate(ABORTS_MAX);
        if self.state == SetAsideState::Suspected && self.aborts_ms.len() == ABORTS_MAX && !self.is_batch() {
            (self.state, self.until_ms) = (SetAsideState::SetAside, None);
        }
    }
}

impl WorkList {
    pub(crate) fn of<'a>(&'a self, entity: &'a str) -> impl Iterator<Item = &'a SetAsideWork> {
        let first = self.entries.partition_point(|it| it.entity.as_str() < entity);
        self.entries[first..].iter().take_while(move |it| it.entity == entity)
    }

    pub(crate) fn expire(&mut self, now_ms: u64) {
        self.entries.retain(|it| it.is_current(now_ms));
    }

    /// Adds a hang or an abort. Adding it again changes nothing. Returns whether there was room.
    pub(crate) fn add_incident(&mut self, entry: &SetAsideWork, most: usize) -> bool {
        let is_added = self.add(entry, most);
        let is_piece = |it: &&SetAsideWork| UserWork::parse(&it.work).is_some_and(|it| it.is_covered_by(ALL));
        if self.of(&entry.entity).filter(is_piece).count() >= PIECES_MAX {
            let reason = "several of its messages or workflows hung or aborted a host";
            self.add(&SetAsideWork::new(&entry.entity, ALL, reason), most);
        }
        is_added
    }

    /// Adds an entry, unless the list has `most` and none is only suspected. Returns whether it did.
    pub(crate) fn add(&mut self, entry: &SetAsideWork, most: usize) -> bool {
        match self.entries.binary_search_by_key(&(&entry.entity, &entry.work), |it| (&it.entity, &it.work)) {
            Ok(at) => self.entries[at].absorb(entry),
            Err(at) if self.entries.len() < most => self.entries.insert(at, entry.clone()),
            Err(_) => {
                let suspects =
                    self.entries.iter().enumerate().filter(|(_, it)| it.state == SetAsideState::Suspected);
                let Some((oldest, _)) = suspects.min_by_key(|(_, it)| it.until_ms) else { return false };
                self.entries.remove(oldest);
                return self.add(entry, most);
            }
        }
        true
    }
}
