//! The section `[backup]` of a node's file.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use md5::{Digest, Md5};
use serde::Deserialize;
use synod_commands::backup::PARTIAL;
use synod_commands::s3::S3Settings;

pub(crate) const SECTION: &str = "backup";
/// Maximum number of segments that a schedule keeps. `backup --list` reads the name of each.
const SEGMENTS_MAX: u64 = 500_000;
const DEFAULT_LOG_INTERVAL_MS: u64 = 10_000;

/// The keys, which `docs/reference/configuration-features.md` describes.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ScheduleSettings {
    pub(super) directory: PathBuf,
    pub(super) interval_ms: u64,
    pub(super) keep: usize,
    pub(super) log_interval_ms: Option<u64>,
    pub(super) s3: S3Settings,
    pub(super) skip: BTreeSet<String>,
    pub(super) timeout_ms: u64,
    /// Whether `directory` is an existing folder whose name resembles a URL.
    #[serde(skip)]
    pub(super) resembles_url: bool,
}

impl Default for ScheduleSettings {
    fn default() -> Self {
        Self {
            directory: PathBuf::new(),
            interval_ms: 3_600_000,
            keep: 24,
            log_interval_ms: None,
            s3: S3Settings::default(),
            skip: BTreeSet::new(),
            timeout_ms: 60_000,
            resembles_url: false,
        }
    }
}

impl ScheduleSettings {
    /// The time between two segments. `None` if the schedule takes only full backups.
    pub(super) fn log_interval(&self) -> Option<Duration> {
        let interval_ms = self.log_interval_ms.unwrap_or_else(|| self.default_log_interval_ms());
        (interval_ms > 0).then(|| Duration::from_millis(interval_ms))
    }

    /// A very long history gets a longer interval. 0 if the other keys allow no segments.
    fn default_log_interval_ms(&self) -> u64 {
        let interval_ms = DEFAULT_LOG_INTERVAL_MS.max(self.history_ms().div_ceil(SEGMENTS_MAX));
        if self.log_flaw(interval_ms).is_none() { interval_ms } else { 0 }
    }

    fn history_ms(&self) -> u64 {
        self.interval_ms.saturating_mul(self.keep as u64)
    }

    fn is_continuous(&self) -> bool {
        self.log_interval().is_some()
    }

    /// Equal for two nodes if a backup of one can stand for that of the other. It is stored in names of files.
    pub(super) fn tag(&self) -> String {
        // A node that writes no segments, such as one of an earlier release, must neither replace nor delete their bases.
        let mode = if self.is_continuous() { " continuous" } else { "" };
        let numbers = format!("{} {}{mode}", self.interval_ms, self.keep);
        let text = self.skip.iter().fold(numbers, |text, part| format!("{text}\n{part}"));
        let digest = Md5::digest(text.as_bytes());
        let number = digest.iter().take(8).fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
        format!("{number:016x}{}", if self.skip.is_empty() { "" } else { PARTIAL })
    }

    /// The first key with an impossible value, and the reason.
    pub(super) fn flaw(&self) -> Option<(&'static str, &'static str)> {
        if self.directory.as_os_str().is_empty() {
            Some(("backup.directory", "is missing: name a directory, or remove the section"))
        } else if self.interval_ms < 1_000 {
            Some(("backup.interval_ms", "has to be at least 1000"))
        } else if self.keep == 0 {
            Some(("backup.keep", "has to be at least 1"))
        } else if !(1..=3_600_000).contains(&self.timeout_ms) {
            Some(("backup.timeout_ms", "has to be 1 to 3600000"))
        } else {
            self.log_flaw(self.log_interval_ms?).map(|reason| ("backup.log_interval_ms", reason))
        }
    }

    fn log_flaw(&self, log_interval_ms: u64) -> Option<&'static str> {
        let segments = self.history_ms().checked_div(log_interval_ms)?;
        if !(1_000..=self.interval_ms).contains(&log_interval_ms) {
            Some("has to be 0, or from 1000 up to backup.interval_ms")
        } else if segments > SEGMENTS_MAX {
            Some("would keep more than 500000 segments: raise it, or lower backup.keep or backup.interval_ms")
        } else if self.skip.contains("entities") {
            Some("needs the entities in its full backups: remove them from backup.skip")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_is_continuous_wherever_its_other_keys_allow_it() {
        for (keys, log_interval_ms) in [
            ("", Some(10_000)),
            ("interval_ms = 10000", Some(10_000)),
            ("interval_ms = 86400000\nkeep = 365", Some(63_072)),
            ("log_interval_ms = 2000", Some(2_000)),
            ("log_interval_ms = 0", None),
            ("interval_ms = 9999", None),
            ("skip = ['entities']", None),
        ] {
            let settings: ScheduleSettings = toml::from_str(&format!("directory = 'a'\n{keys}")).unwrap();
            assert_eq!(settings.flaw(), None, "{keys}");
            assert_eq!(settings.log_interval(), log_interval_ms.map(Duration::from_millis), "{keys}");
        }
    }

    #[test]
    fn a_log_interval_has_to_fit_the_schedule() {
        for (keys, flaw) in [
            ("log_interval_ms = 0", None),
            ("log_interval_ms = 10000\ninterval_ms = 86400000", None),
            ("log_interval_ms = 999", Some("from 1000")),
            ("log_interval_ms = 3600001", Some("from 1000")),
            ("log_interval_ms = 1000\ninterval_ms = 86400000", Some("500000 segments")),
            ("log_interval_ms = 1000\nskip = ['entities']", Some("backup.skip")),
        ] {
            let settings: ScheduleSettings = toml::from_str(&format!("directory = 'a'\n{keys}")).unwrap();
            let found = settings.flaw().map(|(_, reason)| reason);
            assert_eq!(found.is_some(), flaw.is_some(), "{keys}");
            assert!(found.unwrap_or("").contains(flaw.unwrap_or("")), "{keys}");
        }
    }
}
