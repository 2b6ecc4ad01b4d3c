//! What one node of a cluster owns at a time, in virtual time: locks, and what rests on them.

mod locks;
mod names;
mod singletons;
mod world;
