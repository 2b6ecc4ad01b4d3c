//! A real node for tests of the HTTP API. The tests of Redis, discovery and traces use it too.

use std::collections::BTreeMap;

use synod::node::{Groups, Node, NodeBuilder, NodeOperations};
use synod::services::kv::KvLimits;
use synod::services::members::Cluster;
use synod::transport::{Authority, Identity, PeerName, Role, Validity};
use synod_http::Member;
use tokio::time::Instant;

/// The builder of a member, with a certificate from a new authority.
pub(crate) fn certified(name: &str) -> NodeBuilder {
    let authority = Authority::create("test", Validity::days(1)).unwrap();
    let credential = authority.issue(&PeerName::new(name).unwrap(), Role::Member, Validity::days(1)).unwrap();
    Node::builder("test", name).tls(Identity::from_credential(&credential).unwrap())
}

/// Starts the services that the HTTP API needs.
pub(crate) async fn start_member(node: &Node, voters: &[&str]) -> Member {
    let kv = node.kv("kv", voters).await.unwrap();
    Member {
        node: node.name().clone(),
        cluster: "test".to_owned(),
        peers: BTreeMap::new(),
        groups: Groups::start(node, kv.clone(), [], KvLimits::default()),
        members: Cluster::start(node, kv.clone()).await.unwrap(),
        kv,
        registers: BTreeMap::new(),
        metrics: node.metrics().clone(),
        transport: node.system().transport().clone(),
        set_aside: node.set_aside(),
        started: Instant::now(),
    }
}
