//! [`DocumentState`]: the one row that holds a document's present versions and their rule, and its transitions. No I/O.

use serde::{Deserialize, Serialize};
use synod::protocols::small_code::SortCold;

use crate::config::document::Document;
use crate::config::error::DocumentError;
use crate::config::rule::ReleaseRule;

/// Maximum number of earlier versions of a document.
const HISTORY_VERSIONS_MAX: usize = 32;
/// Maximum size of their texts together, in bytes.
const HISTORY_BYTES_MAX: usize = 512 << 10;

/// A document at one revision. Rule and texts change together, so every node draws the same conclusion from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DocumentState {
    /// Grows with every change, also of the rule. 0 for a name that was never used.
    pub revision: u64,
    /// The version for all nodes outside `partial`. Without one they use their defaults.
    pub released: Option<DocumentVersion>,
    /// A later version that only some nodes get.
    pub partial: Option<PartialRelease>,
    /// The earlier versions that are kept, from the newest on.
    pub history: Vec<VersionInfo>,
    /// The highest number that was given out.
    last_version: u64,
    /// The value of `last_version` at the last deletion.
    pub(super) last_deleted: u64,
}

/// A version with its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DocumentVersion {
    /// Number, author, time and comment.
    pub info: VersionInfo,
    /// The text.
    pub document: Document,
}

/// A version without its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionInfo {
    /// From 1. A name never gets a number twice, also after a deletion.
    pub number: u64,
    /// The client that wrote it. Empty if it is not known.
    pub author: String,
    /// Milliseconds after the Unix epoch, by the clock of the node that wrote it.
    pub time_ms: u64,
    /// The writer's comment, or empty.
    pub comment: String,
    /// The size of the text.
    pub bytes: usize,
    /// Whether it is or was released to all nodes.
    pub was_released: bool,
}

/// A version that only some nodes get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartialRelease {
    /// The version.
    pub version: DocumentVersion,
    /// The nodes that get it.
    pub rule: ReleaseRule,
}

impl DocumentState {
    /// The partly released version, or else the released one. `None` if there is no document.
    #[must_use]
    pub fn newest(&self) -> Option<&DocumentVersion> {
        self.present().next()
    }

    /// All versions that are kept, from the newest on.
    #[must_use]
    pub fn versions(&self) -> Vec<&VersionInfo> {
        let mut all: Vec<_> = self.present().map(|version| &version.info).chain(&self.history).collect();
        all.sort_cold_by_key(|info| std::cmp::Reverse(info.number));
        all
    }

    /// The version that all nodes had before the released one, if it is kept.
    #[must_use]
    pub fn previous_release(&self) -> Option<&VersionInfo> {
        self.history.iter().find(|info| info.was_released)
    }

    /// The versions whose texts are in this row.
    pub(super) fn present(&self) -> impl Iterator<Item = &DocumentVersion> {
        self.partial.iter().map(|partial| &partial.version).chain(&self.released)
    }

    /// The version that a node has to run, or `Some(None)` for its default. `None` if that depends on a zone that is not known.
    pub(super) fn version_for(
        &self,
        name: &str,
        node: &str,
        zone: Option<&str>,
    ) -> Option<Option<&DocumentVersion>> {
        match &self.partial {
            Some(partial) if partial.rule.includes(name, node, zone)? => Some(Some(&partial.version)),
            Some(_) | None => Some(self.released.as_ref()),
        }
    }

    /// Whether this state, and therefore every later one, does without the version.
    pub(super) fn has_dropped(&self, number: u64) -> bool {
        number <= self.last_version && self.versions().iter().all(|info| info.number != number)
    }

    /// Refuses a release to all nodes during a partial one. Its writer has probably forgotten the rule.
    pub(super) fn check_release(&self, rule: Option<&ReleaseRule>) -> Result<(), DocumentError> {
        let (Some(partial), None) = (&self.partial, rule) else { return Ok(()) };
        Err(DocumentError::Release(format!(
            "version {} is released to some nodes only: complete or abort that release first",
            partial.version.info.number
        )))
    }

    /// Adds a version and gives it its number. A text that the same nodes have already changes nothing.
    pub(super) fn put(
        &mut self,
        mut version: DocumentVersion,
        rule: Option<ReleaseRule>,
    ) -> Result<(), DocumentError> {
        self.check_release(rule.as_ref())?;
        let has_same_nodes = self.partial.as_ref().map(|partial| partial.rule.terms())
            == rule.as_ref().map(ReleaseRule::terms);
        if has_same_nodes && self.newest().is_some_and(|newest| newest.document == version.document) {
            return Ok(());
        }
        self.last_version += 1;
        (version.info.number, version.info.was_released) = (self.last_version, rule.is_none());
        let replaced = match rule {
            Some(rule) => self.partial.replace(PartialRelease { version, rule }).map(|it| it.version),
            None => self.released.replace(version),
        };
        self.retire(replaced);
        Ok(())
    }

    pub(super) fn widen(&mut self, more: &ReleaseRule) -> Result<(), DocumentError> {
        self.partial.as_mut().ok_or_else(no_partial_release)?.rule.widen(more)
    }

    pub(super) fn complete(&mut self) -> Result<(), DocumentError> {
        let mut version = self.partial.take().ok_or_else(no_partial_release)?.version;
        version.info.was_released = true;
        let replaced = self.released.replace(version);
        self.retire(replaced);
        Ok(())
    }

    pub(super) fn abort(&mut self) -> Result<(), DocumentError> {
        let version = self.partial.take().ok_or_else(no_partial_release)?.version;
        self.retire(Some(version));
        if self.released.is_none() {
            self.delete();
        }
        Ok(())
    }

    /// Only the counters stay.
    pub(super) fn delete(&mut self) {
        let Self { revision, last_version, .. } = *self;
        *self = Self { revision, last_version, last_deleted: last_version, ..Self::default() };
    }

    /// Drops the oldest versions beyond the limits, but keeps the target of a rollback however many releases were aborted since.
    fn retire(&mut self, version: Option<DocumentVersion>) {
        self.history.extend(version.map(|version| version.info));
        self.history.sort_cold_by_key(|info| std::cmp::Reverse(info.number));
        let bytes = |history: &[VersionInfo]| history.iter().map(|info| info.bytes).sum::<usize>();
        while self.history.len() > HISTORY_VERSIONS_MAX || bytes(&self.history) > HISTORY_BYTES_MAX {
            let target = self.previous_release().map(|info| info.number);
            let oldest = self.history.iter().rposition(|info| Some(info.number) != target);
            self.history.remove(oldest.unwrap_or_default());
        }
    }
}

fn no_partial_release() -> DocumentError {
    DocumentError::Release("the document has no partial release".into())
}
