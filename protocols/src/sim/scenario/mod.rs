//! Scenario scripts: a text of commands and the whole output expected of each, played on machines that are stepped by hand.
//!
//! Every message, every sync and every bit of time is the script's to give; nothing happens by chance. A protocol adds its own
//! commands and its own words by a [`Dialect`]. The language is described in the manual's page "Scenario scripts". After the
//! data-driven tests of etcd-raft.

mod background_work;
mod dialect;
mod error;
mod execute;
mod page;
mod play;
mod script;
mod script_command;
mod scripted_cluster;
mod selection;
#[cfg(test)]
mod tests;
mod transcript;
mod wire;
mod words;

pub use dialect::{Ask, Dialect};
pub use error::{CommandError, ScriptError};
pub use page::Page;
pub use play::{Difference, Played, play};
pub use words::Words;
