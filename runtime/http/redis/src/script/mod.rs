//! Scripts of Redis clients: `EVAL`, `EVALSHA` and `SCRIPT`, in Luau.
//!
//! A script is a command like any other. It runs on a view, again if a key that it read has changed, and its writes are committed as one step.

mod access;
mod cache;
mod eval;
#[cfg(feature = "scripts")]
mod interpreter;
#[cfg(not(feature = "scripts"))]
#[path = "unsupported.rs"]
mod interpreter;
#[cfg(feature = "scripts")]
mod json;
#[cfg(feature = "scripts")]
mod library;
mod sha1;
#[cfg(feature = "scripts")]
mod values;

pub(crate) use cache::Scripts;
pub(crate) use eval::COMMANDS;
