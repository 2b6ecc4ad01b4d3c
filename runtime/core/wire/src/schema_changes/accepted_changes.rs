//! The list in which a program says that a change of the class `alters` is meant.

use std::fmt;

use crate::address::stable_hash;
use crate::schema_changes::difference::{DifferenceClass, SchemaDifference};
use crate::schema_changes::role::Role;

#[derive(Clone, Default)]
pub struct AcceptedChanges {
    entries: Vec<String>,
    waived: Option<WaivedChanges>,
}

/// The changes with which a node starts although its program does not accept them.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaivedChanges {
    /// For a cluster for development.
    OfApply,
    /// For tests that replace one program by an unrelated one.
    All,
}

/// Names one change: its path, and a hash of what was and what is.
pub struct ChangeEntry(String);

impl AcceptedChanges {
    pub fn waive(&mut self, waived: WaivedChanges) {
        self.waived = Some(waived);
    }

    pub fn add(&mut self, entries: &[&str]) {
        self.entries.extend(entries.iter().map(|it| (*it).to_owned()));
    }

    /// With the entries of another list too.
    pub fn with(mut self, other: &Self) -> Self {
        self.entries.extend_from_slice(&other.entries);
        self
    }

    pub fn contains(&self, entry: &ChangeEntry) -> bool {
        self.entries.contains(&entry.0)
    }

    /// Whether a node starts in spite of a difference that stops others.
    pub fn waives(&self, difference: &SchemaDifference) -> bool {
        let role = difference.path.split_once('/').map(|(_, inside)| Role::of(inside));
        let is_covered = match self.waived {
            Some(WaivedChanges::OfApply) => role == Some(Role::Apply),
            Some(WaivedChanges::All) => true,
            None => false,
        };
        is_covered && difference.class == DifferenceClass::Alters
    }
}

impl ChangeEntry {
    /// `what` is any text that tells this change from the others of its path. Programs keep the entry, so it must not change between releases.
    pub fn new(path: &str, what: &str) -> Self {
        Self(format!("{path} {:08x}", stable_hash(what.as_bytes()) as u32))
    }

    /// The sentence with the line to write.
    pub fn advice(&self) -> String {
        format!("If the change is meant, write `.accept_changes(&[{:?}])` on your App", self.0)
    }
}

impl fmt::Display for ChangeEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
