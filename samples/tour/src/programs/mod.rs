//! The samples. Each has a function `main`, and a line in the table of `main.rs`.

pub(crate) mod bank;
pub(crate) mod carts;
pub(crate) mod counter;
pub(crate) mod family;
pub(crate) mod hello;
pub(crate) mod ledger;
pub(crate) mod lock;
pub(crate) mod near_cache;
pub(crate) mod orders;
pub(crate) mod own_protocol;
pub(crate) mod scheduler;
pub(crate) mod stock_new;
pub(crate) mod stock_old;
