//! The error of a message that was not answered: its cause, and whether it may have been executed.

pub use synod_wire::error::{AskError, Cause, Outcome, outcome_text};
