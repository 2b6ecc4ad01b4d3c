//! The built-in feature that writes backups of the whole cluster into a directory or a bucket, as the section `[backup]` asks.
//!
//! Each node with that section follows its own schedule. The names of its files are its only stored state.

mod directory;
mod location;
mod scheduler;
mod settings;
mod start;
mod status;

pub(crate) use settings::SECTION;
pub(crate) use start::prepare;
