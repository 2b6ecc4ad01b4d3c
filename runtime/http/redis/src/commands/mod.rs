//! The form of a command, and the commands that are plain functions of their arguments and a view.

pub(crate) mod command;
pub(crate) mod hashes;
pub(crate) mod keyless;
pub(crate) mod keys;
pub(crate) mod strings;
