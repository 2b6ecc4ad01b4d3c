//! `synod bench operations`: the latency, syncs and datagrams of operations on entities, in virtual time.

pub(crate) mod command;
mod load;
mod shop;
