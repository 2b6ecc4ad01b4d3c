//! The built-in feature that writes backups of the whole cluster into a directory or a bucket, as the section `[backup]` asks.
//!
//! The names of the files are the only stored state. When a backup is due, a node takes a lock of the cluster, and lists the place again.
//! So nodes that share a place and their settings write each backup once. Any other node writes its own.
//!
//! By default, these backups are also the bases of a continuous backup, whose writer is in the crate `synod`.

mod directory;
mod scheduler;
mod settings;
mod start;
mod status;

pub(crate) use settings::SECTION;
pub(crate) use start::prepare;
