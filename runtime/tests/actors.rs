//! Actors through their references: on one node, between nodes in memory under a virtual clock, and between nodes over QUIC.

mod bonds;
mod breaks;
mod courier;
mod credit;
mod failures;
mod families;
mod hostile;
mod limits;
mod local;
mod manifests;
mod noise;
mod policy;
mod quic;
mod remote;
mod restarting;
mod subjects;
mod supervision;
mod watching;
mod world;
