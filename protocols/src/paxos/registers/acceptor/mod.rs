//! The acceptor's side of registers: its answers to proposers.

pub(crate) mod requests;
