//! Generated transactions on whole nodes under faults, checked without any knowledge of how they work.

mod clients;
mod faults;
mod history;
mod list;
mod lost_shard;
mod sweep;
