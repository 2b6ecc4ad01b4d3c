//! Tests in virtual time of what one node of a cluster owns at a time: locks, and the services built on them.

mod locks;
mod names;
mod singletons;
mod world;
