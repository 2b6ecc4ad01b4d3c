//! Singletons: an actor, a task or a scheduled job of which the cluster runs one instance at a time.

mod candidate;
#[cfg(feature = "cron")]
mod cron;
pub(crate) mod election;
mod failures;
pub(crate) mod health;
mod instance;
mod schedule;
mod scheduler;
mod share;
mod task;

#[cfg(feature = "cron")]
pub use cron::CronError;
pub use schedule::Schedule;
pub use scheduler::ScheduledRun;
