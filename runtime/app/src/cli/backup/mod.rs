//! The command `backup`, without the part that asks running nodes.

mod options;
mod progress;
mod report;
mod target;

pub use options::BackupOptions;
pub use progress::{bar, reading};
pub(crate) use report::{described, left_out};
pub use target::Target;
