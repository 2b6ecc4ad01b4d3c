//! The parts that the command `synod` shares with its development tools. Not a supported API: any release may change it.
//!
//! Both call the HTTP API and read the user's files. These parts have their own crate, so that the command also builds without the tools.
//!
//! ```
//! use synod_cli_core::text::{TextError, decode};
//!
//! /// Counts the lines of a file in UTF-8 or UTF-16.
//! fn count_lines(file: &[u8]) -> Result<usize, TextError> {
//!     Ok(decode(file)?.lines().count())
//! }
//! ```
//!
//! The parts that applications need too, such as output and exit codes, are in `synod_app::cli`.

pub mod client;
pub mod delimited;
pub mod text;

pub use synod_app::cli::duration;
pub(crate) use synod_app::cli::{failure, output, table};
