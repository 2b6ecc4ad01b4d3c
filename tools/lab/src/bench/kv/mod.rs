//! `synod bench kv`: durable writes, cold start and failover of three processes.

pub(crate) mod cluster;
pub(crate) mod cold_start;
pub(crate) mod command;
pub(crate) mod http;
pub(crate) mod load;
pub(crate) mod memory;
pub(crate) mod recovery;
pub(crate) mod writers;
