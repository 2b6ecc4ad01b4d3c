//! `#[entity]` and `#[actor]`: the methods of a block become messages, an interface, a client and handlers.
//!
//! `caller` writes the items that callers need, and `host` the handlers. A trait gets the first, its implementation the second, and an
//! inherent `impl` both.

mod apply_code;
mod caller;
mod collections;
mod expansion;
mod host;
mod index;
mod method;
mod options;
mod rejected;
#[cfg(test)]
mod tests;
mod unique;

pub(crate) use expansion::expand;
pub(crate) use options::Target;
