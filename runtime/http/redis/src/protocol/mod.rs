//! The Redis protocol as values without I/O: requests, replies, errors, numbers and patterns.

pub(crate) mod glob;
pub(crate) mod number;
pub(crate) mod parser;
#[cfg(test)]
pub(crate) mod parser_tests;
pub(crate) mod refusal;
pub(crate) mod reply;
