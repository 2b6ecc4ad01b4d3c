//! Linearizability: whether a history of concurrent operations is one that a single object could have given.
//!
//! The search of Wing and Gong (JPDC 1993) with Lowe's memory of configurations (Concurrency and Computation 2017), each key
//! apart (Herlihy and Wing, TOPLAS 1990, §3.3). Objects are data: a [`Model`], [`Call`]s and what they [`Returned`]. The caller brings
//! the operations, in any order, and says after each stretch of work whether to go on; without an answer the verdict is unknown.

mod call;
mod describe;
mod effort;
mod encoded_op;
mod keys;
mod mask;
mod model;
mod search;
mod sequential_object;
mod span;
mod state;
mod symbols;
#[cfg(test)]
mod tests;
mod unwritten_values;
mod verdict;

pub use call::{Access, Call, Returned};
pub use effort::Effort;
pub use keys::check_keys;
pub use model::{Model, ModelMismatch, Start};
pub use symbols::Value;
pub use verdict::{Refutation, Verdict, check};
