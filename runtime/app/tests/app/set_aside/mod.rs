//! Work that hangs or aborts its host is set aside, and an operator decides about it.

mod processes;
mod program;
#[cfg(feature = "sim")]
mod simulated;
