//! The routes and commands of a node whose state machine has another state after a deploy.

use std::fs;
use std::process::ExitCode;

use synod_app::prelude::*;
use synod_app::synod::services::SerdeStateMachine;
use synod_testkit::{TIMEOUT, eventually, http};

use super::apps::files;
use super::program::GRACE;

const REASON: &str = "only right copy";

#[derive(Clone, Serialize, Deserialize)]
struct Till {
    total: u64,
    #[serde(skip)]
    fee: u64,
}

impl SerdeStateMachine for Till {
    type Command = u64;
    type Reply = ();

    fn update(&mut self, price: u64) {
        self.total += price + self.fee;
    }
}

fn program<const FEE: u64>() -> App {
    App::new("demo").state_machine("till", Till { total: 0, fee: FEE })
}

/// Sells for 18, and waits until the log has a comparison after the first sale.
async fn sell(node: &Node) {
    let till = node.state_machine::<Till>("till").unwrap();
    let index = async || till.query(&(), TIMEOUT).await.unwrap().1.0;
    till.execute(&9, TIMEOUT).await.unwrap();
    let first = index().await;
    till.execute(&9, TIMEOUT).await.unwrap();
    eventually("a comparison", async || index().await >= first + 3).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_operator_sees_the_copy_and_is_kept_from_losing_it() {
    let (places, (root, _ports)) = files(1);
    let node = App::start(places[0].config(), program::<0>).await.unwrap();
    sell(&node).await;
    node.shutdown(GRACE).await;

    let node = App::start(places[0].config(), program::<1>).await.unwrap();
    let (name, address) = (node.name().to_string(), places[0].http);
    let body = |method: &str, path: &str| http::request(address, method, path, "").unwrap().1;
    let may_stop = format!("/status/may-stop?nodes={name}");
    eventually("a difference", async || body("GET", &may_stop).contains(REASON)).await;
    eventually("a refusal", async || body("GET", "/readyz").contains(r#""program_refused":true"#)).await;
    assert!(body("GET", "/readyz").contains("accept_changes"));
    assert!(!body("GET", &format!("{may_stop}&allow_differing=true")).contains(REASON));
    assert!(body("PUT", &format!("/nodes/{name}/drain")).contains(REASON));
    let shown = body("GET", &format!("/admin/machines/state?name=till&from={name}"));
    assert!(shown.contains(r#""state":{"total":20}"#), "{shown}");

    let (file, part) = (root.path().join("export.jsonl"), "service/synod/machines/till");
    let export = ["demo", "export", file.to_str().unwrap(), "--skip", part, "--addr", &address.to_string()];
    assert_eq!(App::run_command(export, program::<1>), Some(ExitCode::SUCCESS));
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.contains(part) && !text.contains("total"), "{text}");
    node.shutdown(GRACE).await;
}
