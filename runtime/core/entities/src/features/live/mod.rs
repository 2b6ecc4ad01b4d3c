//! Live reads: the answer of a reading method, now and after each change. They store nothing but the key log of a followed collection.
//!
//! Readers with equal messages share a *question* (`questions`). Its task asks the entity (`asking`), and the same turn sets a *watch*
//! on the host (`watches`). A watch fires once: at the next committed change, or when the host may have lost the shard. A long poll
//! brings that to the reader's node (`polling`), which asks again. Each answer is thus a linearizable read, and none is older than the last.

pub(crate) mod answer;
mod asking;
pub(crate) mod error;
mod polling;
pub(crate) mod questions;
pub(crate) mod raw_read;
mod shares;
pub(crate) mod typed_read;
pub(crate) mod update;
pub(crate) mod watches;
