//! Peers out of reach, as an operator reads of them; and nodes that come back although their clock was set back.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use synod::Node;
use synod::env::{Clock, Env};
use synod::node::{NodeOperations, StartError};
use synod::protocols::Timestamp;
use synod::services::members::{Cluster, MemberState};
use synod::sim::simulate;
use synod::transport::PeerName;
use tokio::time::sleep;

use crate::captured_log::Log;
use crate::nodes::cluster::{bare, sees};
use crate::setup::{builder, start};
use crate::sim_nodes::PORT;

#[test]
fn a_peer_out_of_reach_is_named_once_with_its_address_and_cause_and_again_when_it_is_there() {
    let log = Log::default();
    let run = || {
        simulate(1, &["a", "b"], |simulation| async move {
            let [a, b] = simulation.names() else { unreachable!("two names") };
            let _a = start(&simulation, a, simulation.boot(a)).await;
            sleep(Duration::from_secs(600)).await;
            let _b = start(&simulation, b, simulation.boot(b)).await;
            sleep(Duration::from_secs(5)).await;
            simulation.endpoint(b, PORT)
        })
        .value
    };
    let address = log.capture(run);
    let named = ["node=a", "peer=\"b\"", &address];
    let missed = log.lines(&[&["WARN", "cannot reach the peer", "cause="], &named[..]].concat());
    assert_eq!(missed.len(), 1, "{missed:#?}");
    let reached = log.lines(&["INFO", "reached the peer", "node=a", "peer=b", &address]);
    assert_eq!(reached.len(), 1, "{reached:#?}");
}

#[test]
fn a_wrong_name_among_the_members_causes_a_warning_and_a_drained_founder_does_not() {
    let log = Log::default();
    let run = || {
        simulate(1, &["a", "b", "c"], |simulation| async move {
            let names = simulation.names();
            let found = async |name: &PeerName| {
                let others = names.iter().filter(|other| *other != name);
                let builder = bare(name, simulation.boot(name));
                let node =
                    builder.join(others.map(|it| simulation.endpoint(it, PORT))).start().await.unwrap();
                Cluster::found(&node, ["a", "b", "c"]).await.unwrap()
            };
            let clusters = join_all(names.iter().map(found)).await;
            sees(&clusters[0], names, MemberState::Up).await;
            clusters[0].drain("c").await.unwrap();
            clusters[2].left().await;
            names.iter().for_each(|name| assert!(simulation.kill(name)));
            let clusters = join_all(names[..2].iter().map(found)).await;
            clusters[0].node().unwrap().kv("stock", ["a", "typo"]).await.unwrap();
            sleep(Duration::from_secs(6)).await;
        })
    };
    log.capture(run);
    let warnings = log.lines(&["check their names"]);
    assert!(warnings.len() == 1 && warnings[0].contains("typo"), "{warnings:#?}");
}

#[test]
fn what_is_no_endpoint_is_refused_before_anything_starts() {
    simulate(1, &["a"], |simulation| async move {
        let name = &simulation.names()[0];
        for bad in ["http://b:7400", "b:0", "b"] {
            let named = Node::builder("test", "a").peer("b", bad).err().expect(bad);
            let seed = builder(&simulation, name, simulation.boot(name)).join([bad]).start().await;
            let seed = seed.err().expect(bad);
            simulation.kill(name);
            for error in [named, seed] {
                assert!(matches!(&error, StartError::System(_)), "{error:?}");
                assert!(error.to_string().contains(&format!("{bad:?} is no endpoint")), "{error}");
            }
        }
    });
}

/// A wall clock that was set back.
struct Late(Arc<dyn Clock>, Duration);

impl Clock for Late {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn wall(&self) -> Duration {
        self.0.wall().saturating_sub(self.1)
    }
}

#[test]
fn a_node_whose_clock_was_set_back_is_a_later_one_all_the_same() {
    simulate(1, &["a", "b"], |simulation| async move {
        let [a, b] = simulation.names() else { unreachable!("two names") };
        let there = start(&simulation, b, simulation.boot(b)).await;
        let mut last = 0;
        for hours in [0, 24, 1, 48] {
            let env = simulation.boot(a);
            let back = Duration::from_secs(3600 * hours);
            let here =
                start(&simulation, a, Env { clock: Arc::new(Late(env.clock.clone(), back)), ..env }).await;
            let incarnation = here.system().incarnation();
            assert!(incarnation > last, "{incarnation} after {last}");
            last = incarnation;
            let is_linked = |node: &Node, peer: &PeerName| node.system().members().contains(peer);
            while !is_linked(&here, b) || !is_linked(&there, a) {
                sleep(Duration::from_millis(1)).await;
            }
            simulation.kill(a);
        }
    });
}
