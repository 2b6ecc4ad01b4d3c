//! The one interpreter of effects: what a machine has under way, as a value.
//!
//! It keeps the rules of [`crate::protocol`]: what waits for a write, what waits for the installation of a snapshot, which questions are
//! open. It has no disk, link or clock. Drivers, simulators and tests put theirs around it, all in the same way:
//!
//! 1. Each effect that a machine produced goes through [`Interpreter::admit`].
//! 2. An effect that `admit` or [`Interpreter::release`] gives back is carried out at once, whatever write it names.
//! 3. After [`Interpreter::persisted`] and [`Interpreter::installed`], `release` is called until it gives nothing.

mod installation;
mod machine;
mod questions;
#[cfg(test)]
mod tests;
mod write_barrier;

pub use machine::Interpreter;
pub use questions::Questions;
