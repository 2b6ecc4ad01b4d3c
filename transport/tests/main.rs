//! The integration tests of the transport, in one binary. A new file in this folder needs a line here.

mod conformance;
mod faults;
mod simulated;

// What the tests share.
#[path = "conformance/recorder/breaks.rs"]
mod breaks;
#[path = "conformance/recorder/ends.rs"]
mod ends;
#[path = "conformance/recorder.rs"]
mod recorder;
#[path = "conformance/recorder/refusals.rs"]
mod refusals;
#[path = "conformance/recorder/resumptions.rs"]
mod resumptions;
#[path = "conformance/recorder/returns.rs"]
mod returns;
#[path = "conformance/recorder/untouched.rs"]
mod untouched;
