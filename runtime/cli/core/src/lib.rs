//! The parts that the command `synod` shares with its development tools. Not a supported API: any release may change it.
//!
//! The parts that applications need too, such as output and exit codes, are in `synod_app::cli`.

pub mod client;
pub mod delimited;
pub mod text;

pub use synod_app::cli::duration;
pub(crate) use synod_app::cli::{failure, output, table};
