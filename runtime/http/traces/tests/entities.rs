//! The context travels with messages to entities, between entities of two pools, and through the steps of a workflow.

use std::error::Error;

use synod::prelude::*;
use synod::sim::{Boot, SimCluster};
use synod::telemetry::TraceContext;
use synod_traces::Exporter;
use tokio::time::{Duration, sleep};
use tracing::{Instrument, info_span};

use crate::actors::start_with_client;
use crate::collector::{Collector, TIMEOUT, attribute, exporting, has_failed};

const NAMES: [&str; 3] = ["a", "b", "c"];

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Stock {
    taken: u32,
}

#[entity("stock")]
impl Stock {
    fn apply(&mut self, pieces: u32) {
        self.taken += pieces;
    }

    pub(crate) fn take(stock: &mut Live<Self>, pieces: u32) -> u32 {
        assert_ne!(pieces, 0, "the test asks for this panic");
        stock.persist(pieces);
        stock.taken
    }

    pub(crate) fn look(&self) -> Option<String> {
        TraceContext::current().map(|context| context.to_string())
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Order;

#[entity("order")]
impl Order {
    fn apply(&mut self, _placed: bool) {}

    pub(crate) fn place(order: &mut Live<Self>) {
        info_span!("own").in_scope(|| order.persist(true));
        Stock::at("apple").take(1).send(order);
        Stock::at("pear").take(1).send(order);
        order.this().expire().remind(order, Duration::from_secs(1));
    }

    pub(crate) fn expire(order: &mut Live<Self>) {
        Stock::at("apple").take(10).send(order);
    }

    pub(crate) fn begin(order: &mut Live<Self>) {
        order.this().checkout().send("first", order);
    }

    pub(crate) async fn checkout(flow: Workflow<Self>) -> Result<u32, StepError> {
        flow.ask("reserve", Stock::at("apple").take(1)).await?;
        let charge = async |_key| {
            sleep(Duration::from_millis(10)).await;
            info_span!("provider").in_scope(|| Ok::<_, CallError>(()))
        };
        flow.call("charge", charge).await?;
        flow.signal::<u8>("shipped", 10 * TIMEOUT).await?;
        flow.change("close", |order| Stock::at("pear").take(1).send(order)).await?;
        flow.ask("count", Stock::at("apple").take(1)).await
    }
}

pub(crate) fn one_shard() -> EntityOptions {
    EntityOptions { shards: 1, ..EntityOptions::default() }
}

async fn start(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    Cluster::found(&node, boot.names()).await?;
    node.host_pool("orders", boot.names(), Kinds::default().entity::<Order>(), one_shard()).await?;
    node.host_pool("stock", boot.names(), Kinds::default().entity::<Stock>(), one_shard()).await?;
    Ok(node)
}

/// Runs a test once both pools answer.
fn traced(test: impl AsyncFnOnce(&SimCluster)) -> Collector {
    let collector = Collector::start();
    exporting(&collector.options(1.0), |_| {
        SimCluster::run(1, &NAMES, start, async |cluster| {
            cluster.sleep(Duration::from_secs(10)).await;
            test(&cluster).await;
            cluster.sleep(Duration::from_secs(5)).await;
        })
    });
    collector
}

#[test]
#[ignore = "slow"]
fn each_message_of_a_bundle_keeps_its_own_context() {
    let collector = traced(async |cluster| {
        let stock = cluster.node("b").await.entities_of::<Stock>().unwrap().get("apple");
        let look = async || stock.look().deadline(TIMEOUT).await.unwrap();
        let (_, before, _, after, failed) = tokio::join!(
            look().instrument(info_span!("first")),
            look(),
            stock.take(1).tell().instrument(info_span!("second")),
            look(),
            stock.take(0).deadline(TIMEOUT).instrument(info_span!("third")),
        );
        assert_eq!((before, after, failed.map_err(|error| error.cause)), (None, None, Err(Cause::Panicked)));
    });
    collector.assert_paths(&[
        "first",
        "first > stock.Look",
        "second",
        "second > stock.Take",
        "third",
        "third > stock.Take",
    ]);
    assert_eq!(attribute(&collector.span("stock.Look"), "synod.target").unwrap(), "stock/apple");
    assert_eq!(collector.change(|received| received.spans.iter().filter(|it| has_failed(it)).count()), 1);
}

#[test]
#[ignore = "slow"]
fn sends_to_another_pool_continue_the_trace_and_reminders_do_not() {
    let collector = traced(async |cluster| {
        let node = cluster.node("c").await;
        let order = node.entities_of::<Order>().unwrap().get("one");
        order.place().deadline(TIMEOUT).instrument(info_span!("request")).await.unwrap();
        cluster.sleep(Duration::from_secs(5)).await;
        assert_eq!(node.entities_of::<Stock>().unwrap().get("apple").take(1).await, Ok(12));
    });
    collector.assert_paths(&[
        "request",
        "request > order.Place",
        "request > order.Place > own",
        "request > order.Place > stock.Take",
        "request > order.Place > stock.Take",
    ]);
}

#[test]
#[ignore = "slow"]
fn a_workflow_continues_its_trace_after_a_restart_of_all_nodes_and_a_replay_repeats_no_step() {
    let collector = traced(async |cluster| {
        let order = async || cluster.node("a").await.entities_of::<Order>().unwrap().get("one");
        order().await.begin().deadline(TIMEOUT).instrument(info_span!("request")).await.unwrap();
        cluster.sleep(Duration::from_secs(10)).await;
        NAMES.into_iter().for_each(|name| cluster.restart(name));
        cluster.sleep(Duration::from_secs(20)).await;
        let checkout = order().await.workflow::<OrderCheckout>("first");
        checkout.signal("shipped", 1_u8).await.unwrap();
        assert_eq!(checkout.result().await.unwrap(), 2);
    });
    collector.assert_paths(&[
        "request",
        "request > order.Begin",
        "request > order.Begin > order.Checkout",
        "request > order.Begin > order.Checkout > reserve",
        "request > order.Begin > order.Checkout > reserve > stock.Take",
        "request > order.Begin > order.Checkout > charge",
        "request > order.Begin > order.Checkout > charge > provider",
        "request > order.Begin > order.Checkout",
        "request > order.Begin > order.Checkout > close",
        "request > order.Begin > order.Checkout > close > stock.Take",
        "request > order.Begin > order.Checkout > count",
        "request > order.Begin > order.Checkout > count > stock.Take",
    ]);
}

#[test]
fn a_client_forces_sampling_of_an_entity_only_at_a_host_that_trusts_callers() {
    for is_trusted in [false, true] {
        let collector = Collector::start();
        let mut of_host = collector.options(0.0);
        of_host.trust_callers = is_trusted;
        exporting(&collector.options(1.0), |_| {
            SimCluster::run(1, &["a", "app"], start_with_client, async |cluster| {
                let (host, client) = (cluster.node("a").await, cluster.node("app").await);
                let kinds = Kinds::default().entity::<Stock>().open_to_clients("stock");
                host.host_entities(["a"], kinds, one_shard()).await.unwrap();
                Exporter::start(&of_host).unwrap().attach(&host);
                client.reach_entities(["a"], &one_shard()).unwrap();
                let stock = client.entities_of::<Stock>().unwrap().get("apple");
                let seen = stock.look().deadline(TIMEOUT).instrument(info_span!("client")).await.unwrap();
                assert_eq!(seen.is_some(), is_trusted);
            })
        });
    }
}
