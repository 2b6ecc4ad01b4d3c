//! A send, reminder or start that has no effect is reported.

use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod::sim::{Boot, SimCluster};
use tokio::time::sleep;

use crate::captured_log::Log;
use crate::entities::world::TIMEOUT;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
struct Till(u32);

#[entity("till")]
impl Till {
    fn apply(&mut self, cents: u32) {
        self.0 += cents;
    }

    pub(crate) fn cents(&self) -> u32 {
        self.0
    }

    pub(crate) fn deposit(till: &mut Live<Self>, cents: u32) -> Result<(), String> {
        till.persist(cents);
        if till.id() == "keeping" {
            till.keep_changes_on_error();
        }
        if cents > 10 { Err("too much".to_owned()) } else { Ok(()) }
    }

    pub(crate) fn pay(till: &mut Live<Self>, to: String, cents: u32) {
        Self::at(to).deposit(cents).send_ignoring_error(till);
    }

    pub(crate) fn deposit_later(till: &mut Live<Self>, cents: u32) {
        till.remind_ignoring_error(&cents.to_string(), SECOND, TillDeposit { cents });
    }

    pub(crate) fn send_astray(till: &mut Live<Self>) {
        till.send::<TillApi, _>("tlil", "one", TillCents);
    }

    pub(crate) fn begin(till: &mut Live<Self>, seconds: u32) {
        till.this().count(seconds).send("count", till);
    }

    pub(crate) async fn count(flow: Workflow<Self>, seconds: u32) -> Result<(), StepError> {
        flow.sleep("wait", seconds * SECOND).await
    }
}

fn run(test: impl AsyncFnOnce(Node)) {
    let start = async |boot: Boot| {
        let node = boot.builder().start().await?;
        Cluster::found(&node, ["a"]).await?;
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        node.host_entities(["a"], Kinds::default().entity::<Till>(), options).await?;
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        cluster.sleep(3 * SECOND).await;
        test(node).await;
    });
}

fn till(node: &Node, id: &str) -> TillRef {
    node.entities_of::<Till>().unwrap().get(id)
}

/// The listed sends, and the problems of entities, once all sends have been tried.
async fn reports(node: &Node) -> (Vec<String>, String) {
    sleep(3 * SECOND).await;
    let sends = node.entities().unwrap().failed_sends().await.sends;
    let sends = sends.iter().map(|it| format!("{} {} {}", it.entity, it.cause, it.attempts)).collect();
    let problems = node.problems().await.into_iter().filter(|it| it.service == "entities");
    (sends, problems.map(|it| it.text).collect())
}

#[test]
fn the_error_of_a_send_or_reminder_is_listed_and_not_repeated() {
    run(async |node| {
        assert!(till(&node, "asked").deposit(11).await.unwrap().is_err());
        for (to, cents) in [("open", 1), ("full", 11), ("full", 12), ("keeping", 11)] {
            till(&node, "payer").pay(to, cents).await.unwrap();
        }
        for cents in [1, 2, 11] {
            till(&node, "later").deposit_later(cents).await.unwrap();
        }
        sleep(20 * SECOND).await;
        let (sends, problems) = reports(&node).await;
        let expected =
            ["till/full returned_error 2", "till/keeping returned_error 1", "till/later returned_error 1"];
        assert_eq!(sends, expected);
        assert_eq!(problems, "");
        for (id, cents) in [("open", 1), ("full", 0), ("keeping", 11), ("later", 3)] {
            assert_eq!(till(&node, id).cents().await, Ok(cents), "{id}");
        }
        node.entities().unwrap().erase("till", "full", TIMEOUT).await.unwrap();
        assert_eq!(reports(&node).await.0, expected[1..]);
    });
}

#[test]
fn the_error_of_a_tell_is_logged() {
    let log = Log::default();
    log.capture(|| {
        run(async |node| {
            till(&node, "open").deposit(1).tell().await.unwrap();
            till(&node, "full").deposit(11).tell().await.unwrap();
            assert!(till(&node, "asked").deposit(11).await.unwrap().is_err());
        });
    });
    let lines = log.lines(&["a tell has returned an error"]);
    assert!(matches!(&lines[..], [line] if line.contains("till/full")), "{lines:?}");
}

#[test]
fn a_send_to_a_kind_of_no_pool_is_reported() {
    run(async |node| {
        till(&node, "one").send_astray().await.unwrap();
        let (sends, problems) = reports(&node).await;
        assert_eq!(sends, ["tlil/one unsupported 1"]);
        assert!(problems.contains("\"tlil\" keeps failing, because no pool has that kind"), "{problems}");
    });
}

#[test]
fn a_start_under_the_id_of_an_ended_workflow_is_reported() {
    run(async |node| {
        for _ in 0..2 {
            till(&node, "one").begin(10).await.unwrap();
        }
        assert_eq!(reports(&node).await, (Vec::new(), String::new()));
        sleep(10 * SECOND).await;
        till(&node, "one").begin(10).await.unwrap();
        let (sends, problems) = reports(&node).await;
        assert_eq!(sends, ["till/one denied 1"]);
        assert!(problems.contains("an earlier workflow has its id"), "{problems}");
    });
}
