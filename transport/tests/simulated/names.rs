//! Endpoints that are names, on a simulated network whose resolver is the test's: slow name servers, several addresses, answers that change.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use synod_transport::simulated::{Calm, Network, Process};
use synod_transport::{Address, CloseReason, Config, Lookup, Resolver, TransportError};
use tokio::time::{sleep, timeout};

use crate::recorder::{Heard, Node};
use crate::simulated::{name, process, run, start_as};

/// A name server that answers what the test has written down, after a while.
#[derive(Clone, Default)]
struct FakeResolver(Arc<Mutex<BTreeMap<String, DnsEntry>>>);

#[derive(Clone, Default)]
struct DnsEntry {
    after: Duration,
    /// Nothing for a name that is not known.
    addresses: Vec<SocketAddr>,
}

impl FakeResolver {
    fn write(&self, name: &str, after: Duration, nodes: &[&Node]) {
        let addresses = nodes.iter().map(|node| node.transport.local_address()).collect();
        self.0.lock().expect("no test panics here").insert(name.to_owned(), DnsEntry { after, addresses });
    }
}

impl Resolver for FakeResolver {
    fn resolve(&self, endpoint: &str) -> Lookup {
        let page = self.0.lock().expect("no test panics here").get(endpoint).cloned().unwrap_or_default();
        Box::pin(async move {
            sleep(page.after).await;
            let unknown = || io::Error::other("no such name");
            if page.addresses.is_empty() { Err(unknown()) } else { Ok(page.addresses) }
        })
    }
}

/// A network on which everything takes so long each way.
fn network(delay: Duration) -> (Network, FakeResolver) {
    let (network, book) = (Network::new(7, Calm(delay)), FakeResolver::default());
    network.resolve_by(book.clone());
    (network, book)
}

fn start(network: &Network, node: &str, incarnation: u64, connect_timeout: Duration) -> Node {
    let who = process(node, 7);
    let config = Config { connect_timeout, ..who.config };
    start_as(network, Process { incarnation, config, ..who })
}

fn at(endpoint: &str, node: Option<&str>) -> Address {
    Address { endpoint: endpoint.to_owned(), name: node.map(name) }
}

/// Waits until a node has links to all of these.
async fn linked(node: &Node, peers: &[&str]) {
    let all = |_: &[Heard]| peers.iter().all(|peer| node.transport.link(&name(peer)).is_some()).then_some(());
    node.recorder.until("links to all of them", all).await;
}

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_name_server_may_take_longer_than_a_dial() {
    run(async {
        let (network, book) = network(Duration::from_millis(1));
        let (a, b) = (start(&network, "a", 1, SECOND), start(&network, "b", 1, SECOND));
        book.write("b:7400", 6 * SECOND, &[&b]);
        a.transport.connect(at("b:7400", Some("b")));
        let silent = |error: &TransportError| error.to_string().contains("no name server has answered");
        a.recorder.refused("that the name server is silent", silent).await;
        linked(&a, &["b"]).await;
    });
}

#[test]
fn the_last_good_answer_stands_until_there_is_another() {
    run(async {
        let (network, book) = network(Duration::from_millis(1));
        let (a, b) = (start(&network, "a", 1, SECOND), start(&network, "b", 1, SECOND));
        book.write("b:7400", Duration::ZERO, &[&b]);
        a.transport.connect(at("b:7400", Some("b")));
        linked(&a, &["b"]).await;
        for (incarnation, after) in [(2, Duration::ZERO), (3, 60 * SECOND)] {
            book.write("b:7400", after, &[]);
            network.kill(&name("b"));
            a.recorder
                .until("the end of the link", |_| a.transport.link(&name("b")).is_none().then_some(()))
                .await;
            let _b = start(&network, "b", incarnation, SECOND);
            linked(&a, &["b"]).await;
        }
        let failed = "the name cannot be resolved: no such name; its last addresses are dialled";
        a.recorder.refused("that the lookup failed", |error| error.to_string().contains(failed)).await;
    });
}

#[test]
fn a_peer_is_found_behind_a_name_that_others_share() {
    run(async {
        let (network, book) = network(Duration::from_millis(1));
        let nodes = ["a", "b", "c"].map(|node| start(&network, node, 1, SECOND));
        let [a, b, c] = &nodes;
        book.write("all:7400", Duration::ZERO, &[a, b, c]);
        for (node, others) in [(a, ["b", "c"]), (b, ["a", "c"]), (c, ["a", "b"])] {
            others.iter().for_each(|other| node.transport.connect(at("all:7400", Some(other))));
        }
        linked(a, &["b", "c"]).await;
        linked(b, &["a", "c"]).await;
        // Nobody else is there: the last error says so.
        a.transport.connect(at("all:7400", Some("d")));
        let other = |error: &TransportError| matches!(error, TransportError::WrongNode { .. });
        a.recorder.refused("another node", other).await;
    });
}

#[test]
fn a_seed_leads_to_all_members_behind_its_name_also_to_later_ones() {
    run(async {
        let (network, book) = network(Duration::from_millis(1));
        let a = start(&network, "a", 1, SECOND);
        book.write("all:7400", Duration::ZERO, &[&a]);
        a.transport.connect(at("all:7400", None));
        a.recorder.refused("oneself", |error| *error == TransportError::Myself).await;
        let (b, c) = (start(&network, "b", 1, SECOND), start(&network, "c", 1, SECOND));
        book.write("all:7400", Duration::ZERO, &[&a, &b, &c]);
        linked(&a, &["b", "c"]).await;
        let d = start(&network, "d", 1, SECOND);
        book.write("all:7400", Duration::ZERO, &[&d, &c, &a, &b]);
        linked(&a, &["b", "c", "d"]).await;
        a.transport.forget(&at("all:7400", None));
        let gone = |_: &[Heard]| {
            ["b", "c", "d"].iter().all(|peer| a.transport.link(&name(peer)).is_none()).then_some(())
        };
        a.recorder.until("the end of all links", gone).await;
    });
}

#[test]
fn long_round_trips_and_silent_addresses_leave_each_address_its_time() {
    run(async {
        let (network, book) = network(Duration::from_millis(300));
        let (a, b) = (start(&network, "a", 1, 3 * SECOND), start(&network, "b", 1, 3 * SECOND));
        let silent = start(&network, "silent", 1, 3 * SECOND);
        book.write("b:7400", Duration::ZERO, &[&silent, &b]);
        network.kill(&name("silent"));
        a.transport.connect(at("b:7400", Some("b")));
        linked(&a, &["b"]).await;
        assert!(
            !a.recorder.heard().iter().any(|event| matches!(event, Heard::Refused(_))),
            "the first round finds it"
        );
    });
}

#[test]
fn a_transport_closes_while_a_name_server_is_silent() {
    run(async {
        let (network, book) = network(Duration::from_millis(1));
        let (a, b) = (start(&network, "a", 1, SECOND), start(&network, "b", 1, SECOND));
        book.write("b:7400", 3_600 * SECOND, &[&b]);
        a.transport.connect(at("b:7400", Some("b")));
        a.recorder.refused("that the name server is silent", |_| true).await;
        let closed = timeout(SECOND, a.transport.close(CloseReason::Shutdown, SECOND)).await;
        closed.expect("nobody waits for the name server");
    });
}
