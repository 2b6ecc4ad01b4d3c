//! The integration tests of the command `synod`, in one binary. A new file in this folder needs a line here.

mod bench;
mod bft;
mod cache;
mod chaos;
mod check;
mod child_node;
mod cluster;
mod consistency;
mod demo;
mod lab;
mod node;
mod reference;
mod scenario;
mod scripts;
mod stored_cluster;
mod topology;
mod visits;
mod workloads;
