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
mod mesh;
mod node;
mod reference;
mod repair;
mod scenario;
mod scripts;
mod secured;
mod stored_cluster;
mod topology;
mod visits;
mod workloads;

/// On a busy machine a node can wait longer for a core than the default election timeout, and then no leader lasts.
const RAFT_TIMING: [(&str, &str); 2] =
    [("SYNOD_RAFT_ELECTION_TIMEOUT_MS", "1500"), ("SYNOD_RAFT_HEARTBEAT_MS", "250")];
