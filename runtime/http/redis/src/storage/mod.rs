//! Runs commands on maps and caches: reads what they need, and commits what they write.

pub(crate) mod cache_database;
pub(crate) mod commit;
pub(crate) mod database;
pub(crate) mod job;
pub(crate) mod job_queues;
pub(crate) mod key_queues;
