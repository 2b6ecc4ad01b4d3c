//! Actors through their references: on one node, between nodes in memory under a virtual clock, and between nodes over QUIC.

mod bonds;
mod broken_links;
mod children;
mod courier;
mod cycles;
mod declared;
mod failures;
mod flow_control;
mod futures;
mod hostile;
mod limits;
mod local;
mod manifests;
mod noise;
mod policy;
mod quic;
mod remote;
mod restarting;
mod shutdown;
mod stopping;
mod streams;
mod supervision;
mod test_actors;
mod watching;
mod worker;
mod world;
