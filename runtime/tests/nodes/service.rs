//! A service that the framework does not know: this file is all of it, and a node runs it like its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use synod::Node;
use synod::prelude::*;
use synod::services::members::MemberState;
use synod::services::{Drain, Service};
use synod::sim::simulate;
use synod::telemetry::Counter;
use tokio::sync::watch;
use tokio::time::timeout;

use super::cluster::{found, sees};
use crate::setup::start;

#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "test.Draw")]
struct Draw;

interface!(Dispenser = "test.dispenser" { Draw });

#[derive(Remote)]
#[remote(Dispenser)]
struct Desk(Counter);

impl Actor for Desk {
    type Context = Context<Self>;
}

impl Handler<Draw> for Desk {
    type Result = u64;

    fn handle(&mut self, _: Draw, _: &mut Context<Self>) -> u64 {
        self.0.inc() + 1
    }
}

/// Gives every node of the cluster a number of its own.
struct Tickets(watch::Sender<Stage>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Open,
    Leaving,
    Ended,
}

impl Tickets {
    async fn start(node: &Node) -> Result<Arc<Self>, SpawnError> {
        let drawn = node.metrics().counter("test_tickets", "Numbers that were drawn here");
        node.spawn("tickets", move || Desk(drawn.clone())).await?;
        let tickets = Arc::new(Self(watch::Sender::new(Stage::Open)));
        node.add_service(tickets.clone());
        Ok(tickets)
    }
}

impl Service for Tickets {
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        assert_eq!(self.0.send_replace(Stage::Leaving), Stage::Open);
        Box::pin(std::future::ready(()))
    }

    fn end(&self) {
        self.0.send_replace(Stage::Ended);
    }
}

#[test]
fn a_service_answers_other_nodes_is_measured_and_ends_with_its_node() {
    simulate(1, &["a", "b"], |simulation| async move {
        let [a, b] = simulation.names() else { panic!("two nodes") };
        let host = start(&simulation, a, simulation.boot(a)).await;
        let guest = start(&simulation, b, simulation.boot(b)).await;
        assert!(host.service::<Tickets>().is_none());
        let tickets = Tickets::start(&host).await.expect("the name is free");
        assert!(host.service::<Tickets>().is_some_and(|found| Arc::ptr_eq(&found, &tickets)));

        let patience = Duration::from_secs(5);
        let dispenser = guest.wait_for::<Dispenser>("tickets", patience).await.expect("it is there");
        assert_eq!((dispenser.ask(Draw).await, dispenser.ask(Draw).await), (Ok(1), Ok(2)));
        assert!(host.metrics().render().contains("test_tickets_total 2\n"));

        let mut stage = tickets.0.subscribe();
        host.shutdown(patience).await;
        let ended = stage.wait_for(|stage| *stage == Stage::Ended).now_or_never();
        assert!(ended.is_some(), "who waits for the service is told");

        let late = Arc::new(Tickets(watch::Sender::new(Stage::Open)));
        host.add_service(late.clone());
        assert_eq!(*late.0.borrow(), Stage::Ended, "there is no node any more");
    });
}

#[test]
fn a_service_ends_with_a_process_that_is_killed() {
    simulate(2, &["a"], |simulation| async move {
        let a = &simulation.names()[0];
        let node = start(&simulation, a, simulation.boot(a)).await;
        let tickets = Tickets::start(&node).await.expect("the name is free");
        let mut stage = tickets.0.subscribe();
        assert!(simulation.kill(a));
        let ended = timeout(Duration::from_secs(5), stage.wait_for(|stage| *stage == Stage::Ended)).await;
        assert!(ended.is_ok_and(|stage| stage.is_ok()));
    });
}

/// Needs its node until the test releases it.
#[derive(Default)]
struct Pinned {
    is_released: AtomicBool,
    drain: watch::Sender<Option<Drain>>,
}

impl Service for Pinned {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async { Some(("pinned", json!({ "released": self.is_released.load(Ordering::Relaxed) }))) })
    }

    fn drain<'a>(&'a self, drain: &'a Drain) -> BoxFuture<'a, bool> {
        self.drain.send_replace(Some(drain.clone()));
        Box::pin(async { self.is_released.load(Ordering::Relaxed) })
    }
}

#[test]
fn a_node_is_removed_only_when_all_its_services_are_drained() {
    simulate(3, &["a", "b", "c"], |simulation| async move {
        let (names, mut members) = (simulation.names(), Vec::new());
        for name in names {
            let (node, cluster) = found(&simulation, names, name, simulation.boot(name)).await;
            let pinned = Arc::<Pinned>::default();
            node.add_service(pinned.clone());
            members.push((node, cluster, pinned));
        }
        let (node, cluster, pinned) = &members[1];
        sees(cluster, names, MemberState::Up).await;
        assert_eq!(json!(node.statuses().await), json!({ "pinned": { "released": false } }));
        assert!(pinned.drain.borrow().is_none(), "no member leaves");

        cluster.drain("b").await.expect("it runs");
        assert!(timeout(Duration::from_secs(20), cluster.left()).await.is_err(), "a service needs the node");
        for (_, _, pinned) in &members {
            let drain = pinned.drain.borrow().clone().expect("every member drains");
            assert_eq!((drain.leaving, drain.up.len()), ([node.id()].into(), 2));
        }
        pinned.is_released.store(true, Ordering::Relaxed);
        timeout(Duration::from_secs(5), cluster.left()).await.expect("it has left");
    });
}
