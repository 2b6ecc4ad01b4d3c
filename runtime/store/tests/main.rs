//! Tests of `synod-store` on whole nodes.

mod backups;
mod crdts;
mod handle;
mod late_writes;
mod members;
mod operator;
mod partitions;
mod restarts;
mod routes;
mod volumes;
mod world;
