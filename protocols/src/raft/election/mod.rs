//! Leader election, priorities and transfers of leadership.

pub(crate) mod campaign;
pub(crate) mod catch_up;
pub(crate) mod priority;
pub(crate) mod term_limit;
pub(crate) mod transfer;
