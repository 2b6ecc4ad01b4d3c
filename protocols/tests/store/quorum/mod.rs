//! Tests of the levels `quorum` and `eventual`.

mod cluster;
mod costs;
mod moves;
mod repair;
mod requests;
mod sweeps;
mod tombstones;
mod versions;
mod volumes;
