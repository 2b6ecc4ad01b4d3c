//! The result of trying a program on a backup. Its size depends on the number of kinds alone.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use synod_actors::entity_name::kind_of;
use synod_wire::schema_changes::difference::SchemaDifference;

use crate::model::workflow_steps::error::shortened;

const EXAMPLES_MAX: usize = 3;

/// What a program can read of a backup.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct BackupTrial {
    /// `None` if the backup has no schemas that this release reads.
    pub differences: Option<Vec<SchemaDifference>>,
    /// Sorted by kind and part.
    pub counts: Vec<TrialCount>,
}

/// The results for one part of one kind.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct TrialCount {
    /// The stored name of the kind.
    pub kind: String,
    /// `entities`, `keys`, `messages`, `rows` or `workflows`. All keys of an entity count as one.
    pub part: &'static str,
    /// Includes the failed ones.
    pub tried: u64,
    /// How many the program would refuse or pause.
    pub failed: u64,
    /// Rows of collections that the program does not declare.
    pub skipped: u64,
    /// The first distinct failures, each with its entity and reason.
    pub examples: Vec<String>,
}

impl BackupTrial {
    /// Counts one check, which may panic.
    pub(super) fn attempt(
        &mut self,
        entity: &str,
        part: &'static str,
        check: &mut dyn FnMut() -> Result<(), String>,
    ) {
        let result =
            catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|_| Err("its code panicked".to_owned()));
        let count = self.count_of(entity, part);
        count.tried += 1;
        let Err(reason) = result else { return };
        count.failed += 1;
        if count.examples.len() < EXAMPLES_MAX {
            let example = format!("{entity}: {}", shortened(reason));
            if !count.examples.contains(&example) {
                count.examples.push(example);
            }
        }
    }

    pub(super) fn count_of(&mut self, entity: &str, part: &'static str) -> &mut TrialCount {
        let kind = kind_of(entity);
        let found = self.counts.binary_search_by(|it| (it.kind.as_str(), it.part).cmp(&(kind, part)));
        let (Ok(at) | Err(at)) = found;
        if found.is_err() {
            self.counts.insert(at, TrialCount { kind: kind.to_owned(), part, ..TrialCount::default() });
        }
        &mut self.counts[at]
    }
}
