//! The command `backup`, without the part that asks running nodes.

mod copy;
mod options;
mod report;
mod target;

pub use copy::{bar, reading};
pub use options::BackupOptions;
pub(crate) use report::{described, left_out};
pub use target::Target;
