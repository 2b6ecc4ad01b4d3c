//! Callers that know an actor by its name only, while the nodes that answer to it come and go.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use synod::Node;
use synod::prelude::*;
use tokio::time::{Instant, sleep};

use crate::setup::start;

/// Asks for the porter's node, which is told after so many milliseconds.
#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "String")]
#[wire(id = "test.Whose")]
struct Whose {
    after: u64,
}

interface!(Lodge = "test.lodge" { Whose });

#[derive(Remote)]
#[remote(Lodge)]
struct NamedActor {
    node: String,
    asked: Arc<AtomicU64>,
}

impl Actor for NamedActor {
    type Context = Context<Self>;
}

impl Handler<Whose> for NamedActor {
    type Result = ResponseFuture<String>;

    fn handle(&mut self, whose: Whose, _: &mut Context<Self>) -> ResponseFuture<String> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        let node = self.node.clone();
        Box::pin(async move {
            sleep(Duration::from_millis(whose.after)).await;
            node
        })
    }
}

/// A node without a porter, and two with one; how often the porters were asked, by the number of their node.
struct Fixture {
    simulation: Simulation,
    client: Node,
    asked: [Arc<AtomicU64>; 2],
}

impl Fixture {
    const NAMES: [&str; 3] = ["client", "porter-0", "porter-1"];

    async fn new(simulation: Simulation) -> Self {
        let names = simulation.names().to_vec();
        let client = start(&simulation, &names[0], simulation.boot(&names[0])).await;
        let lodges = Self { simulation, client, asked: Default::default() };
        for number in 0..2 {
            lodges.open(number).await;
        }
        lodges.client.wait_for::<Lodge>("porter", Duration::from_secs(10)).await.expect("there are two");
        while lodges.client.system().members().len() < 2 {
            sleep(Duration::from_millis(10)).await;
        }
        lodges
    }

    async fn open(&self, number: usize) {
        let name = &self.simulation.names()[number + 1];
        let node = start(&self.simulation, name, self.simulation.boot(name)).await;
        let (asked, name) = (self.asked[number].clone(), name.to_string());
        let porter = move || NamedActor { node: name.clone(), asked: asked.clone() };
        node.spawn("porter", porter).await.expect("the name is free");
    }

    fn kill(&self, name: &str) {
        assert!(self.simulation.kill(&PeerName::new(name).expect("a name")));
    }

    /// How often all have been asked.
    fn asked(&self) -> u64 {
        self.asked.iter().map(|asked| asked.load(Ordering::Relaxed)).sum()
    }
}

fn run<F: Future<Output = ()>>(test: impl Fn(Fixture) -> F) {
    run_boxed(&|fixture| Box::pin(test(fixture)));
}

fn run_boxed<'a>(test: &dyn Fn(Fixture) -> LocalBoxFuture<'a, ()>) {
    for seed in 0..10 {
        synod::sim::simulate(seed, &Fixture::NAMES, |simulation| async {
            test(Fixture::new(simulation).await).await
        });
    }
}

#[test]
fn another_node_answers_when_one_has_died() {
    run(|lodges| async move {
        let porter = lodges.client.named::<Lodge>("porter");
        let first = porter.ask(Whose { after: 0 }).await.expect("there are two");
        assert_eq!(porter.ask(Whose { after: 0 }).await, Ok(first.clone()), "one is as good as any");
        lodges.kill(&first);
        let second = porter.ask(Whose { after: 0 }).repeatable().await.expect("the other one is there");
        assert_ne!(second, first);
        let begun = Instant::now();
        assert_eq!(porter.ask(Whose { after: 0 }).await, Ok(second));
        assert!(begun.elapsed() < Duration::from_secs(1), "the way is known");
    });
}

#[test]
fn what_may_have_been_executed_is_not_repeated_unless_that_is_safe() {
    run(|lodges| async move {
        let porter = lodges.client.named::<Lodge>("porter");
        let first = porter.ask(Whose { after: 0 }).await.expect("there are two");
        let long = Duration::from_secs(60);
        let once = porter.ask(Whose { after: 10_000 }).deadline(long).into_future();
        let killing = async {
            sleep(Duration::from_secs(1)).await;
            assert_eq!(lodges.asked(), 2);
            lodges.kill(&first);
        };
        let (answer, ()) = tokio::join!(once, killing);
        assert_eq!(answer.map_err(|error| error.outcome), Err(Outcome::Unknown));
        assert_eq!(lodges.asked(), 2, "nobody else was asked");
        let second = porter.ask(Whose { after: 0 }).await.expect("the next one goes elsewhere");
        assert_ne!(second, first);
    });
}

#[test]
fn what_reached_nobody_waits_for_one_who_has_the_name() {
    run(|lodges| async move {
        let porter = lodges.client.named::<Lodge>("porter");
        for name in &Fixture::NAMES[1..] {
            lodges.kill(name);
        }
        // Until that is noticed an ask may be on its way to one of them.
        sleep(Duration::from_secs(30)).await;
        let in_vain = porter.ask(Whose { after: 0 }).await;
        assert_eq!(in_vain.map_err(|error| error.outcome), Err(Outcome::NotExecuted));
        let asking = porter.ask(Whose { after: 0 }).deadline(Duration::from_secs(60)).into_future();
        let returning = async {
            sleep(Duration::from_secs(5)).await;
            lodges.open(1).await;
        };
        let (answer, ()) = tokio::join!(asking, returning);
        assert_eq!(answer, Ok("porter-1".to_owned()));
        assert_eq!(lodges.asked(), 1);
    });
}
