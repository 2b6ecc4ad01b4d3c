//! `Node::broadcast` gives each member's answer or failure, by its deadline and without a majority.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::actix::{Actor, Context, Handler, Message, ResponseFuture};
use synod::sim::{Boot, SimCluster};
use synod::{Node, Remote, Wire, interface};
use tokio::time::{Instant, sleep};

use super::network::{run, until};

const DEADLINE: Duration = Duration::from_millis(500);

#[derive(Clone, Serialize, Deserialize, Wire)]
#[wire(id = "test.AskDelay")]
struct AskDelay;

impl Message for AskDelay {
    type Result = u64;
}

interface!(Delays = "test.delays" { AskDelay });

/// Answers after so many milliseconds.
#[derive(Remote)]
#[remote(Delays)]
struct Sleeper(u64);

impl Actor for Sleeper {
    type Context = Context<Self>;
}

impl Handler<AskDelay> for Sleeper {
    type Result = ResponseFuture<u64>;

    fn handle(&mut self, _: AskDelay, _: &mut Context<Self>) -> Self::Result {
        let delay = self.0;
        Box::pin(async move {
            sleep(Duration::from_millis(delay)).await;
            delay
        })
    }
}

async fn ask_all(node: &Node) -> Vec<String> {
    let answers = node.broadcast::<Delays, _>("sleeper", AskDelay, DEADLINE).await.into_iter();
    let text = |(name, answer)| match answer {
        Ok(delay) => format!("{name}: {delay}"),
        Err(error) => format!("{name}: {error}"),
    };
    answers.map(text).collect()
}

#[test]
fn each_member_has_an_answer_or_a_failure_by_the_deadline() {
    run("abcde", "", async |cluster| {
        for (name, delay) in [("a", 1), ("b", 2), ("c", 60_000), ("e", 5)] {
            cluster.node(name).await.spawn("sleeper", move || Sleeper(delay)).await.unwrap();
        }
        cluster.pause("e");
        let (a, start) = (cluster.node("a").await, Instant::now());
        let missing = "d: no_such_actor, not_executed";
        assert_eq!(
            ask_all(&a).await,
            ["a: 1", "b: 2", "c: timeout, unknown", missing, "e: timeout, not_executed"]
        );
        assert!(start.elapsed() <= DEADLINE + Duration::from_millis(2), "{:?}", start.elapsed());

        cluster.resume("e");
        cluster.kill("b");
        cluster.kill("c");
        sleep(Duration::from_secs(5)).await;
        let start = Instant::now();
        let [b, c] = ["b: unreachable, not_executed", "c: unreachable, not_executed"];
        assert_eq!(ask_all(&a).await, ["a: 1", b, c, missing, "e: 5"], "without a majority");
        assert!(start.elapsed() < DEADLINE / 2, "dead members cost no time");
    });
}

#[test]
fn without_a_cluster_the_peers_are_asked() {
    let start = async |boot: Boot| {
        let node = boot.builder().start().await?;
        node.spawn("sleeper", || Sleeper(1)).await?;
        Ok::<_, Box<dyn std::error::Error>>(node)
    };
    SimCluster::run(1, &["a", "b"], start, async |cluster| {
        let a = cluster.node("a").await;
        until("both answer", async || ask_all(&a).await == ["a: 1", "b: 1"]).await;
    });
}
