//! Reads and checks the section `[backup]` before the node starts.

use std::path::Path;

use synod::node::{ConfigError, NodeConfig};

use super::scheduler::BackupSchedule;
use super::settings::{SECTION, ScheduleSettings};
use crate::feature;
use crate::settings::Source;
use crate::startup::Step;

/// The step that starts the schedule. `None` without the section, and on a simulated node, which writes no files.
pub(crate) fn prepare(source: Source<'_>) -> Result<Option<Step>, ConfigError> {
    if !is_wanted(source)? {
        return Ok(None);
    }
    let mut settings: ScheduleSettings = source.read(SECTION)?;
    match source {
        Source::File(path, overrides) => {
            if let Some((key, reason)) = settings.flaw() {
                return Err(NodeConfig::refusal(path, overrides, key, reason));
            }
            settings.directory = path.parent().unwrap_or(Path::new(".")).join(&settings.directory);
            Ok(Some(feature::step::<BackupSchedule>(settings)))
        }
        #[cfg(feature = "sim")]
        Source::Text(_) => Ok(None),
    }
}

/// Earlier releases left variables such as `SYNOD_BACKUP_DIR` to scripts. So variables alone count only if one names the directory.
fn is_wanted(source: Source<'_>) -> Result<bool, ConfigError> {
    let all: toml::Table = source.read(SECTION)?;
    match source {
        Source::File(path, overrides) if !all.is_empty() && !all.contains_key("directory") => {
            let text = std::fs::read_to_string(path)
                .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
            Ok(!NodeConfig::parse_section::<toml::Table>(SECTION, &text, "", overrides)?.is_empty())
        }
        _ => Ok(!all.is_empty()),
    }
}
