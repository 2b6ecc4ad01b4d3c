//! Reads and checks the section `[backup]` before the node starts.

use std::path::Path;

use synod::node::{ConfigError, NodeConfig};
use synod_commands::backup::BackupLocation;
use synod_commands::s3::is_url;

use super::scheduler::BackupSchedule;
use super::settings::{SECTION, ScheduleSettings};
use crate::feature;
use crate::settings::Source;
use crate::startup::Step;

/// The step that starts the schedule. `None` without the section, and on a simulated node, which writes no files.
pub(crate) fn prepare(source: Source<'_>) -> Result<Option<Step>, ConfigError> {
    if !source.has_section(SECTION, &["directory"])? {
        return Ok(None);
    }
    let mut settings: ScheduleSettings = source.read(SECTION)?;
    match source {
        Source::File(path, overrides) => {
            if let Some((key, reason)) = settings.flaw() {
                return Err(NodeConfig::refusal(path, overrides, key, reason));
            }
            let folder = path.parent().unwrap_or(Path::new("."));
            settings.s3.resolve_paths(folder);
            let local = folder.join(&settings.directory);
            // Earlier releases took a mistyped URL for a path. Such a node still starts, and reports it.
            settings.resembles_url = is_url(&settings.directory)
                && !settings.directory.to_string_lossy().contains("://")
                && local.is_dir();
            if settings.resembles_url || !is_url(&settings.directory) {
                settings.directory = if is_url(&local) { Path::new(".").join(local) } else { local };
            }
            BackupLocation::new(settings.directory.clone(), &settings.s3)
                .map_err(|reason| source.refusal("backup.directory", &reason))?;
            Ok(Some(feature::step::<BackupSchedule>(settings)))
        }
        #[cfg(feature = "sim")]
        Source::Text(_) => Ok(None),
    }
}
