//! The answer to "Why is it slow?", which `synod top` and a page of the dashboard show. It does no I/O.

pub(crate) mod causes;
mod report;

pub use report::{NodeTimes, PoolTimes, TopCause, TopReport};
