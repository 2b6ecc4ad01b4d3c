//! Counts the failures of singletons and jobs.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use crate::node::{Node, Service};
use crate::telemetry::{Counter, CounterFamily};

#[derive(Default)]
struct SingletonFailures(OnceLock<CounterFamily>);

impl Service for SingletonFailures {}

/// The counter of the singleton or job with this name.
pub(super) fn failure_counter(node: &Node, name: &str) -> Counter {
    if node.service::<SingletonFailures>().is_none() {
        node.add_service(Arc::<SingletonFailures>::default());
    }
    // Another thread may have added one at the same moment: the first counts.
    let Some(failures) = node.service::<SingletonFailures>() else { return Counter::default() };
    let family = failures.0.get_or_init(|| {
        node.metrics().counters("synod_singleton_failures", "Failed singletons and attempts of jobs, by name")
    });
    family.get_or_create_owned(&vec![("name", name.to_owned())])
}

pub(super) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no text")
}
