//! Counts the failures of singletons and jobs, and the runs that jobs skip.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use synod_telemetry::{Counter, CounterFamily};

use crate::node::{Node, Service};

/// The counters of one singleton or job.
#[derive(Default)]
pub(super) struct SingletonMeters {
    pub(super) failures: Counter,
    pub(super) skipped_runs: Counter,
}

#[derive(Default)]
struct SingletonFamilies(OnceLock<[CounterFamily; 2]>);

impl Service for SingletonFamilies {}

impl SingletonMeters {
    pub(super) fn of(node: &Node, name: &str) -> Self {
        if node.service::<SingletonFamilies>().is_none() {
            node.add_service(Arc::<SingletonFamilies>::default());
        }
        // Another thread may have added one at the same moment: the first counts.
        let Some(families) = node.service::<SingletonFamilies>() else { return Self::default() };
        let metrics = node.metrics();
        let [failures, skipped_runs] = families.0.get_or_init(|| {
            [
                metrics
                    .counters("synod_singleton_failures", "Failed singletons and attempts of jobs, by name"),
                metrics
                    .counters("synod_singleton_skipped_runs", "Due times of jobs that got no run, by name"),
            ]
        });
        let labels = vec![("name", name.to_owned())];
        Self {
            failures: failures.get_or_create_owned(&labels),
            skipped_runs: skipped_runs.get_or_create_owned(&labels),
        }
    }
}

pub(super) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no text")
}
