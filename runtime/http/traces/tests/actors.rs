//! The context travels with asks and tells between actors, and costs nothing without a sampled span.

use std::error::Error;

use synod::env::Env;
use synod::prelude::*;
use synod::services::transient::TransientOptions;
use synod::sim::{Boot, Outcome, SimCluster};
use synod::telemetry::TraceContext;
use synod_discovery::calls::{ActorClient, Policy};
use synod_discovery::registry::Registry;
use tokio::time::{Duration, sleep};
use tracing::{Instrument, info_span};

use crate::collector::{Collector, TIMEOUT, attribute, exporting, without_export};

const SECOND: Duration = Duration::from_secs(1);

/// Answers with the `traceparent` of its handler. The bytes only make it large.
#[derive(Clone, Wire, Serialize, Deserialize)]
#[wire(id = "Look")]
pub(crate) struct Look(pub(crate) Bytes);

impl Message for Look {
    type Result = Option<String>;
}

/// Asks another actor after a pause, in a `ResponseFuture`.
#[derive(Wire, Serialize, Deserialize)]
#[wire(id = "Forward")]
struct Forward(ActorRef<Looking>);

impl Message for Forward {
    type Result = Option<String>;
}

/// Opens a span of its own after a pause, in a `ResponseActFuture`.
#[derive(Wire, Serialize, Deserialize)]
#[wire(id = "Work")]
struct Work;

impl Message for Work {
    type Result = ();
}

interface!(pub(crate) Looking = "looking" { Look, Forward, Work });

pub(crate) const LOOK: Look = Look(Bytes::new());

#[derive(Default, Remote)]
#[remote(Looking, clients(Looking))]
pub(crate) struct Observer;

impl Actor for Observer {
    type Context = Context<Self>;
}

impl Handler<Look> for Observer {
    type Result = Option<String>;

    fn handle(&mut self, _: Look, _: &mut Context<Self>) -> Option<String> {
        TraceContext::current().map(|context| context.to_string())
    }
}

impl Handler<Forward> for Observer {
    type Result = ResponseFuture<Option<String>>;

    fn handle(&mut self, Forward(next): Forward, _: &mut Context<Self>) -> Self::Result {
        Box::pin(async move {
            sleep(SECOND).await;
            next.ask(LOOK).await.unwrap()
        })
    }
}

impl Handler<Work> for Observer {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, _: Work, _: &mut Context<Self>) -> Self::Result {
        Box::pin(sleep(SECOND).into_actor(self).map(|(), _, _| {
            info_span!("own").in_scope(|| tracing::info!("a line of the log"));
        }))
    }
}

async fn start(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    node.spawn(format!("at-{}", boot.name()), Observer::default).await?;
    Ok(node)
}

/// Runs a test at the node `a`, with its own observer and that of `b`.
fn on_two_nodes<T>(test: impl AsyncFnOnce(ActorRef<Looking>, ActorRef<Looking>) -> T) -> Outcome<T> {
    SimCluster::run(1, &["a", "b"], start, async |cluster| {
        let node = cluster.node("a").await;
        let (local, remote) = (node.wait_for("at-a", TIMEOUT).await, node.wait_for("at-b", TIMEOUT).await);
        let value = test(local.unwrap(), remote.unwrap()).await;
        sleep(5 * SECOND).await;
        value
    })
}

/// Polls a future with a context that no exporter has made.
pub(crate) async fn in_context<F: Future>(context: Option<TraceContext>, future: F) -> F::Output {
    let mut future = std::pin::pin!(future);
    let poll = |task: &mut std::task::Context<'_>| {
        TraceContext::replace_current(context);
        let polled = future.as_mut().poll(task);
        TraceContext::replace_current(None);
        polled
    };
    std::future::poll_fn(poll).await
}

/// Sends in each way.
async fn send_all(to: &ActorRef<Looking>, next: ActorRef<Looking>) {
    to.ask(LOOK).instrument(info_span!("ask")).await.unwrap();
    to.tell(LOOK).instrument(info_span!("tell")).await.unwrap();
    info_span!("try_tell").in_scope(|| to.try_tell(Work)).unwrap();
    to.ask(Look(vec![7; 2 << 20].into())).instrument(info_span!("large")).await.unwrap();
    to.ask(Forward(next)).instrument(info_span!("later")).await.unwrap();
}

#[test]
fn handlers_run_below_the_span_of_their_sender_on_the_same_node_and_on_another() {
    for is_local in [true, false] {
        let collector = Collector::start();
        exporting(&collector.options(1.0), |_| {
            on_two_nodes(async |local, remote| {
                let (to, next) = if is_local { (local, remote) } else { (remote, local) };
                send_all(&to, next).await;
                assert_eq!(to.ask(LOOK).await, Ok(None), "no context stays behind");
            })
        });
        collector.assert_paths(&[
            "ask",
            "ask > Look",
            "tell",
            "tell > Look",
            "try_tell",
            "try_tell > Work",
            "try_tell > Work > own",
            "large",
            "large > Look",
            "later",
            "later > Forward",
            "later > Forward > Look",
        ]);
        assert_eq!(collector.span("own").events[0].name, "a line of the log");
        assert_eq!(attribute(&collector.span("Work"), "synod.target").unwrap(), "traces::actors::Observer");
    }
}

#[test]
fn spans_that_are_not_sampled_add_no_byte_and_sampled_ones_leave_a_simulation_deterministic() {
    let run = || on_two_nodes(async |local, remote| send_all(&remote, local).await);
    let (plain, collector) = (without_export(run), Collector::start());
    assert_eq!(exporting(&collector.options(0.0), |_| run()), plain);
    assert_eq!(collector.change(|received| received.requests), 0);
    let [first, second] = [(); 2].map(|()| exporting(&collector.options(1.0), |_| run()));
    assert_ne!(first.packets, plain.packets);
    // The ids in the packets are random.
    assert_eq!((first.events, first.simulated), (second.events, second.simulated));
}

#[test]
fn nodes_without_an_exporter_pass_the_context_on() {
    let context = TraceContext::from_ids(7, 9);
    without_export(|| {
        on_two_nodes(async |local, remote| {
            assert_eq!(
                in_context(context, remote.ask(Forward(local))).await,
                Ok(context.map(|it| it.to_string()))
            );
        })
    });
}

#[test]
fn calls_by_name_and_messages_to_transient_entities_carry_the_context() {
    let start = async |boot: Boot| -> Result<Node, Box<dyn Error>> {
        let node = boot.builder().start().await?;
        Cluster::found(&node, boot.names()).await?;
        Registry::start(&node).await?;
        Ok(node)
    };
    let collector = Collector::start();
    exporting(&collector.options(1.0), |_| {
        SimCluster::run(1, &["a", "b"], start, async |cluster| {
            let (a, b) = (cluster.node("a").await, cluster.node("b").await);
            let observer = b.spawn("observer", Observer::default).await.unwrap();
            b.join_group("observers", &observer.reference::<Looking>()).await.unwrap();
            b.host_transient::<Looking, _>("seen", TransientOptions::default(), |_| Observer).await.unwrap();
            sleep(3 * SECOND).await;
            let observers = ActorClient::<Looking>::new(&a, "observers", Policy::default()).unwrap();
            observers.ask(LOOK).instrument(info_span!("by name")).await.unwrap();
            let transient = a.transient::<Looking>("seen", "one").unwrap();
            transient.ask(LOOK).instrument(info_span!("ask")).await.unwrap();
            transient.tell(LOOK).instrument(info_span!("tell")).await.unwrap();
            assert_eq!(transient.ask(LOOK).await, Ok(None));
        })
    });
    collector.assert_paths(&[
        "by name",
        "by name > Look",
        "ask",
        "ask > synod.transient.Visit > Look",
        "tell",
        "tell > synod.transient.Visit > Look",
    ]);
}

/// The node `a`, and the client `app`.
pub(crate) async fn start_with_client(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let builder = match boot.name() {
        "a" => Node::builder("sim", "a").env(boot.env().clone()).bind(boot.endpoint("a").parse()?),
        name => {
            let env = Env { disk: None, ..boot.env().clone() };
            Node::client("sim", name).env(env).peer("a", boot.endpoint("a"))?
        }
    };
    Ok(builder.start().await?)
}

#[test]
fn a_client_forces_sampling_only_at_a_node_that_trusts_callers() {
    for (share, is_trusted, is_traced) in [(0.0, false, false), (0.0, true, true), (1.0, false, true)] {
        let collector = Collector::start();
        let mut of_node = collector.options(share);
        of_node.trust_callers = is_trusted;
        exporting(&collector.options(1.0), |_| {
            SimCluster::run(1, &["a", "app"], start_with_client, async |cluster| {
                let (node, client) = (cluster.node("a").await, cluster.node("app").await);
                node.spawn("observer", Observer::default).await.unwrap();
                let observer: ActorRef<Looking> = client.wait_for("observer", TIMEOUT).await.unwrap();
                let look = async || observer.ask(LOOK).instrument(info_span!("client")).await.unwrap();
                assert_eq!(look().await, None, "a node without an exporter samples nothing");
                synod_traces::Exporter::start(&of_node).unwrap().attach(&node);
                assert_eq!(look().await.is_some(), is_traced, "share {share}, trusted {is_trusted}");
            })
        });
    }
}
