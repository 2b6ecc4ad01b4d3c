//! Runs a test in a process of its own, because the allocator counts for all threads.

use std::alloc::System;

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
pub(crate) use synod_testkit::alone;

#[global_allocator]
pub(crate) static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

#[test]
#[should_panic(expected = "ended with")]
fn a_failure_of_the_child_fails_the_test() {
    alone(|| panic!("above its bound"));
}
