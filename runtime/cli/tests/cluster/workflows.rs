//! `synod workflows` at a plain node without a vote, in a cluster whose two other nodes each host a pool.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use serde_json::Value;
use synod::services::entities::WorkflowOptions;
use synod_app::prelude::*;
use synod_testkit::{Process, child_arguments, test_as_child};

use super::{Cluster, NAMES, synod as succeed, until};

#[derive(Default, Serialize, Deserialize)]
struct Order(u64);

#[synod::entity("order", clients)]
impl Order {
    fn apply(&mut self, (): ()) {}

    /// Its call works once the file exists.
    pub(crate) async fn pay(workflow: Workflow<Self>, file: String) -> Result<Option<u64>, StepError> {
        workflow.change("reserve", |_| 7_u8).await?;
        workflow.call("charge", async move |_: String| Ok(std::fs::metadata(&file)?.is_file())).await?;
        workflow.signal("approve", Duration::from_secs(3_600)).await
    }
}

#[test]
#[ignore = "another test runs it as a process"]
fn host() {
    let Some(arguments) = child_arguments() else { return };
    let mut options = WorkflowOptions::default();
    options.retry = RetryPolicy::pause_after(2);
    let app = App::new("test").entity_options(EntityOptions { shards: 2, ..EntityOptions::default() });
    let app = if arguments[0].ends_with("node-1.toml") {
        app.pool("orders").entity::<Order>().kinds(|kinds| kinds.with_workflow_options("order", options))
    } else {
        app.pool("drafts").kinds(|kinds| kinds.with::<Order, OrderApi>("draft"))
    };
    crate::child_node::run(app, &arguments);
}

/// `node-1` is the only voter.
fn start() -> Cluster {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    for place in [0, 1] {
        cluster.kill(place);
        let config = cluster.root.path().join(format!("{}.toml", NAMES[place]));
        write!(
            File::options().append(true).open(&config).unwrap(),
            "[pool]\nfounders = ['{}']",
            NAMES[place]
        )
        .unwrap();
        let mut host = test_as_child("cluster::workflows::host", &[config.to_str().unwrap()]);
        cluster.running[place] = Some(Process::spawn(host.envs(crate::RAFT_TIMING)));
    }
    let first = cluster.address(0).to_string();
    succeed(&["member", "set", "--voters", "node-1", "--addr", &first, "--timeout", "120"]);
    let pools = || cluster.request(2, "GET", "/shards/pools", "").map(|(_, body)| body);
    until("both pools start", || pools().filter(|body| body.contains("drafts") && body.contains("orders")));
    cluster
}

fn check(cluster: &Cluster, script: &[(&str, bool, &str)]) {
    for (line, succeeds, words) in script {
        let (succeeded, text) = cluster.run_at(2, &format!("workflows {line}"));
        assert!(succeeded == *succeeds && text.contains(words), "{line}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn an_operator_lists_shows_resumes_cancels_and_kills_workflows() {
    let mut cluster = start();
    let file = cluster.root.path().join("bank");
    let arguments = json!({ "file": file }).to_string();
    for name in ["-5/a", "x/y/b", "%1B%5B2J/c", "4/d"] {
        let path = format!("/workflows/order/{name}?workflow=order.Pay");
        until("it starts", || {
            cluster.request(2, "PUT", &path, &arguments).filter(|(status, _)| *status == 202)
        });
    }
    until("all pause", || {
        cluster.run_at(0, "status").1.contains("pool orders: 4 workflows are paused").then_some(())
    });
    until("all shards have hosts", || cluster.run_at(2, "workflows").0.then_some(()));
    let script = [
        ("list", true, "Pool drafts No workflow matches. Pool orders kind entity id"),
        ("list --state paused --kind order", true, r"order \u{1b}[2J c order.Pay paused"),
        ("list --state ended --pool orders", true, "No workflow matches."),
        ("list --kind order --limit 1", true, "To continue, add --after"),
        ("list --kind odrer", false, "there is no kind of entities called \"odrer\""),
        ("list --state asleep", false, "use running, waiting, paused or ended"),
        ("show order -5 a", true, "State paused Reason step \"charge\" failed at attempt 2: No such file"),
        ("show order x/y b", true, "reserve done 7 - 0 - "),
        // The unit of the time that the step before took.
        ("show order x/y b", true, "s charge open - - 2 No such file"),
        ("show order x/y b --json", true, &format!(r#""arguments":{arguments}"#)),
        ("show order x y/b", false, "no workflow with this id"),
        ("resume", false, "required"),
        ("resume order -5 a --kind order", false, "cannot be used with"),
        ("kill order 4 d", true, "stay: reserve Unfinished steps, which may have had an effect: charge"),
        ("resume order 4 d", false, "too late"),
    ];
    check(&cluster, &script);
    let page = |more: &str| {
        let (_, text) = cluster.run_at(2, &format!("workflows list --kind order --json {more}"));
        serde_json::from_str::<Value>(&text).expect(&text)
    };
    let first = page("--limit 1");
    assert_eq!(
        page(&format!("--after {}", first["next"].as_str().unwrap()))["workflows"].as_array().unwrap().len(),
        2
    );
    File::create(file).unwrap();
    let script = [
        ("resume order -5 a", true, "Resumed workflow a of order/-5."),
        ("resume order -5 a", true, "goes on with the current program"),
        ("resume --force order -5 a", true, "goes on with the current program"),
        ("export order -5 a", true, r#""history":"#),
        ("resume --all --kind draft", true, "No workflow is paused."),
        ("resume --all", true, "Resumed workflow b of order/x/y."),
        ("resume --all --force --kind order", true, "No workflow is paused."),
        ("cancel order -5 a", true, "Cancelled workflow a of order/-5."),
    ];
    check(&cluster, &script);
    assert_eq!(cluster.request(2, "POST", "/workflows/order/x/y/b?signal=approve", "42").unwrap().0, 202);
    for (workflow, words) in
        [("-5 a", "State failed, after a cancel"), ("x/y b", "Result 42"), ("4 d", "State killed")]
    {
        until(words, || {
            cluster.run_at(2, &format!("workflows show order {workflow}")).1.contains(words).then_some(())
        });
    }
    cluster.kill(1);
    let script = [
        ("list", false, "shard 0 has no host that answers synod: shard 1 has no host that answers"),
        ("resume --all", false, "pool drafts: some workflows may still be paused"),
    ];
    check(&cluster, &script);
}
