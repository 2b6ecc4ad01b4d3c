//! The names that the other crates of synod and their tests need beyond the API. They change in any release.

pub use crate::pages::table::page;
pub use crate::reports::cpu_limit::cpu_limit;
pub use crate::top::{NodeTimes, PoolTimes, TopCause, TopReport};
