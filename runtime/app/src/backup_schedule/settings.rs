//! The section `[backup]` of a node's file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use md5::{Digest, Md5};
use serde::Deserialize;

use crate::cli::backup::PARTIAL;
use crate::cli::s3::S3Settings;

pub(crate) const SECTION: &str = "backup";

/// The keys, which `docs/reference/configuration-features.md` describes.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ScheduleSettings {
    pub(super) directory: PathBuf,
    pub(super) interval_ms: u64,
    pub(super) keep: usize,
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
            s3: S3Settings::default(),
            skip: BTreeSet::new(),
            timeout_ms: 60_000,
            resembles_url: false,
        }
    }
}

impl ScheduleSettings {
    /// Equal for two nodes if a backup of one can stand for that of the other. It is stored in names of files.
    pub(super) fn tag(&self) -> String {
        let numbers = format!("{} {}", self.interval_ms, self.keep);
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
            None
        }
    }
}
