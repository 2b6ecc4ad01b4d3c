//! Catches the panics of applications, because a driver runs the machines of all groups of its node.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use synod_protocols::Protocol;

/// Lets the application of a machine do something on the driver's thread. `None` when it panics: its state is not to be relied on then, and
/// the machine cannot go on.
pub(crate) fn guard<P: Protocol, T>(machine: &str, call: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(call)).map_err(|panic| log(P::NAME, machine, &*panic)).ok()
}

#[cold]
fn log(protocol: &str, machine: &str, panic: &(dyn Any + Send)) {
    tracing::error!(
        protocol,
        machine,
        reason = reason(panic),
        "an application panicked: its machine stops, the others go on"
    );
}

fn reason(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&'static str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("it did not say why")
}
