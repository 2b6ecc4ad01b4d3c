//! Backs all shards up in one consistent cut, founds shards from such a backup, tries a program on it, and writes it as JSON.

pub(crate) mod cut;
pub(crate) mod export;
pub(crate) mod json_export;
pub(crate) mod later_erasures;
pub(crate) mod restore;
pub(crate) mod seen_values;
pub(crate) mod shard_replay;
mod trial;
mod trial_conversion;
pub(crate) mod trial_report;
mod unusable_shards;
mod walk;
mod withdrawal;
