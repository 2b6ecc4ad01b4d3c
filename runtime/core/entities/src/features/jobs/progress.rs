//! The progress of a job.

use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// The state and the counts of an [`EntityJob`](crate::features::jobs::handle::EntityJob).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct JobProgress {
    /// Whether it has ended.
    pub state: JobState,
    /// The number of its entities. It is an estimate until the job is finished.
    pub total: u64,
    /// Entities that have handled the message.
    pub visited: u64,
    /// Entities that were deleted before their turn.
    pub skipped: u64,
    /// Entities that returned an `Err`, panicked, broke a limit, cannot wake or are set aside.
    pub failed: u64,
    /// The id and the reason of the first 10 failures.
    pub failures: Vec<(String, String)>,
    /// Whether its index has [left out an entity](crate::features::indexes::page::IndexPage::is_partial). `wait` then fails, unless the query has `allow_partial`.
    pub is_partial: bool,
    /// Why some of its work has to be tried again.
    pub delay: Option<String>,
}

/// Whether a job has ended, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub enum JobState {
    /// It has entities left.
    #[default]
    Running,
    /// Each entity is counted as visited, skipped or failed.
    Finished,
    /// It was cancelled. The counts may lack its last batch.
    Cancelled,
}

impl JobProgress {
    pub(super) const fn done(&self) -> u64 {
        self.visited + self.skipped + self.failed
    }
}
