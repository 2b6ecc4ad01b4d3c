//! The state of a schedule, and the problems that follow from it.

use std::time::Duration;

use synod::node::{Problem, ProblemKind};
use synod_commands::backup::utc;

use super::settings::SECTION;

/// A backup is old after two intervals and this time, which matters only for very short intervals.
const GRACE: Duration = Duration::from_secs(15);
const RESEMBLES_URL: &str =
    "backup.directory resembles a URL, but is a local folder: begin it with s3:// or ./";

#[derive(Default)]
pub(super) struct ScheduleStatus {
    /// Why the last attempt failed.
    pub(super) failure: Option<String>,
    /// Why old files were not deleted after the last backup.
    pub(super) unpruned: Option<String>,
    /// Why the last backup is incomplete.
    pub(super) gaps: Option<String>,
    /// When the last complete backup began, or the schedule if it has none. Seconds since 1970.
    pub(super) since: u64,
    pub(super) resembles_url: bool,
}

impl ScheduleStatus {
    pub(super) fn problems(&self, now: u64, interval: Duration) -> Vec<Problem> {
        let failure = self.failure.as_ref().map(|cause| format!("the scheduled backup failed: {cause}"));
        let old = (Duration::from_secs(now.saturating_sub(self.since)) > interval * 2 + GRACE).then(|| {
            let advice = match (&failure, &self.gaps) {
                (Some(_), _) => "remove the cause of the failure".to_owned(),
                (None, Some(gaps)) => {
                    format!("{gaps}; start the missing members or services, or remove them")
                }
                (None, None) => {
                    "if none follows, check that backup.directory does not hang, or raise backup.interval_ms"
                        .to_owned()
                }
            };
            format!("there is no complete backup since {}: {advice}", utc(self.since))
        });
        let unpruned =
            self.unpruned.as_ref().map(|cause| format!("the backup is written, but old ones stay: {cause}"));
        failure
            .or(unpruned)
            .into_iter()
            .chain(old)
            .chain(self.resembles_url.then(|| RESEMBLES_URL.to_owned()))
            .map(|what| Problem::new(SECTION, what).of_kind(ProblemKind::Backup))
            .collect()
    }
}
