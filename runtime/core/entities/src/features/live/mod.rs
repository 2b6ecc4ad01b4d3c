//! Live reads: the answer of a reading method, now and after each change. They store nothing but the key log of a followed collection.
//!
//! Readers with equal messages share a *question* (`questions`). Its task asks the entity (`asking`), and the same turn sets a *watch*
//! on the host (`watches`). A watch fires once: at the next committed change, or when the host may have lost the shard. A long poll
//! brings that to the reader's node (`polling`), which asks again. Each answer is thus a linearizable read, and none is older than the last.
//!
//! A live list (`lists`) is a question to the shards of an index. Each of them watches a span of its entries, and the listed entities.

pub(crate) mod answer;
mod asking;
mod attempt;
pub(crate) mod error;
mod list_asks;
mod list_queues;
mod lists;
mod polling;
pub(crate) mod questions;
pub(crate) mod raw_read;
mod shares;
mod span_tree;
pub(crate) mod typed_read;
pub(crate) mod update;
pub(crate) mod watches;
