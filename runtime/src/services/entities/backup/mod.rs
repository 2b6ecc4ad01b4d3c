//! Backs all shards up in one consistent cut, and founds shards from such a backup.

pub(crate) mod cut;
pub(crate) mod export;
pub(crate) mod restore;
