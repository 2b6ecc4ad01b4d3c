//! The node as the gateway's own handlers use it: the trait, its implementation for a member, and the types of its answers.

pub(crate) mod member;
pub(crate) mod roster;
pub(crate) mod service;
pub(crate) mod status;
