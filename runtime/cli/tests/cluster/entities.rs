//! `synod entities` against three nodes that host entities.

use serde_json::Value;
use synod_app::prelude::*;
use synod_testkit::{Process, child_arguments, test_as_child};

use super::{Cluster, until};

#[derive(Default, Serialize, Deserialize)]
struct Price(u64);

#[synod::entity("price", clients)]
impl Price {
    fn apply(&mut self, cents: u64) {
        self.0 = cents * std::env::var("PRICE_FACTOR").unwrap().parse::<u64>().unwrap();
    }

    /// So many events make the host save the state.
    pub(crate) fn fix(price: &mut Live<Self>, cents: u64) -> u64 {
        (0..100).for_each(|_| price.persist(cents));
        price.0
    }
}

#[test]
#[ignore = "another test runs it as a process"]
fn host() {
    let Some(arguments) = child_arguments() else { return };
    let app = App::new("test").entity_options(EntityOptions { shards: 2, ..EntityOptions::default() });
    let app = app.pool("prices").entity::<Price>().kinds(|kinds| kinds.with_history("price"));
    crate::child_node::run(app, &arguments);
}

#[test]
#[ignore = "slow"]
fn an_operator_rebuilds_a_whole_kind_after_a_bug_in_apply() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    let config = cluster.root.path().join("node-1.toml");
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, text + "[pool]\nfounders = ['node-1']").unwrap();
    let deploy = |cluster: &mut Cluster, factor: &str| {
        cluster.kill(0);
        let mut host = test_as_child("cluster::entities::host", &[config.to_str().unwrap()]);
        cluster.running[0] = Some(Process::spawn(host.envs(crate::RAFT_TIMING).env("PRICE_FACTOR", factor)));
        until("the pool serves", || cluster.run_at(2, "entities ids price").0.then_some(()));
    };
    deploy(&mut cluster, "100");
    for cents in 0..6 {
        let (path, body) =
            (format!("/entities/price/{cents}/price.Fix"), json!({ "cents": cents }).to_string());
        until("it answers", || cluster.request(0, "POST", &path, &body).filter(|(status, _)| *status == 200));
    }
    deploy(&mut cluster, "1");
    let patch = |id: u32, options: &str| {
        let path = format!("/admin/entities/patch?entity=price/{id}&mode=replace&timeout_ms=30000");
        let line = json!({ "kind": "price", "id": id.to_string(), "state": 7 }).to_string();
        let post = |path: &str| cluster.request(0, "POST", path, &line).unwrap();
        let dry_run: Value = serde_json::from_str(&post(&path).1).unwrap();
        post(&format!("{path}&write={}{options}", dry_run["version"].as_str().unwrap()))
    };
    let (status, refusal) = patch(5, "");
    assert!(status == 409 && refusal.contains("--without-rebuild"), "{status} {refusal}");
    assert_eq!(patch(4, "&without_rebuild=true").0, 200);
    let script = [
        ("entities rebuild price", true, "5: 500 -> 5"),
        ("entities rebuild price --write", true, "4 of 6 entities changed."),
        ("entities rebuild price", true, "0 of 6 entities would change"),
    ];
    cluster.check(2, &script);
    assert_eq!(patch(5, "").0, 200);
}

#[test]
#[ignore = "slow"]
fn an_operator_lists_shows_and_erases_entities_whose_ids_stay_text() {
    let cluster = Cluster::start_with("", &["--chaos-entities"]);
    for id in ["-5", "a%2F..%2Fb%3Fc%26d", "%1B%5B2J%C2%9B"] {
        let write =
            || cluster.request(2, "POST", &format!("/entities/cell/{id}/chaos.Access"), r#"{"Write":7}"#);
        until("the entity answers", || write().filter(|(status, _)| *status == 200));
    }
    let run = |arguments: &[&str]| cluster.run_at(2, &[&["entities"], arguments].concat().join(" "));
    until("all shards have hosts", || run(&[]).0.then_some(()));
    for (arguments, succeeds, words) in [
        (&["kinds"][..], true, "cell members and clients 3"),
        (&["ids", "cell"], true, r"\u{1b}[2J\u{9b}"),
        (&["ids", "cell", "--limit", "1"], true, "There may be more ids."),
        (&["ids", "cel"], false, "there is no kind of entities called \"cel\""),
        (&["show", "cell", "a/../b?c&d"], true, ". 7 Reminders: none Pending messages to this entity: none"),
        (&["show", "cell", "-5", "--json"], true, r#""state":7"#),
        (&["show", "cell", "\u{1b}[2J\u{9b}"], true, r"cell/\u{1b}[2J\u{9b} is"),
        (&["show", "cell", ".."], true, "cell/.. has nothing stored"),
        (&["show", "cel", "one"], false, "cel/one: it cannot wake: its host has no such kind"),
        (&["find", "cell", "by_value", "-7", "--descending"], false, "has no index \"by_value\" of the kind"),
        (&["find", "cell", "by_value", "--from", "[7"], false, "from is no JSON array"),
        (&["sends"], true, "No send is known to fail."),
        (&["retry", "0", "1"], false, "shard 0 has no undelivered send 1"),
        (&["drop", "0", "1"], false, "shard 0 has no undelivered send 1"),
    ] {
        let (succeeded, text) = run(arguments);
        assert!(succeeded == succeeds && text.contains(words), "{arguments:?}: {text}");
    }
    let page = |more: &[&str]| {
        let line = format!("entities ids cell --json --timeout 120 --addr {}", cluster.address(2));
        serde_json::from_str::<Value>(&cluster.run(&[&[line.as_str()], more].concat().join(" ")).1)
    };
    let all = page(&[]).unwrap()["ids"].as_array().unwrap().clone();
    let rest = page(&["--after", all[0].as_str().unwrap()]).unwrap();
    assert_eq!((all.len(), &rest["ids"].as_array().unwrap()[..]), (3, &all[1..]));
    let erasures = ["gone", "cell"].map(|kind| format!(r#"{{"kind":"{kind}","id":"old","erased_ms":1}}"#));
    std::fs::write(cluster.root.path().join("old.jsonl"), erasures.join("\n")).unwrap();
    for (arguments, succeeds, words) in [
        (&["erase", "cell", "-5"][..], true, "Erased cell/-5."),
        (&["erase", "cel", "one"], false, "there is no kind of entities called \"cel\""),
        (&["claim", "cell", "email"], false, "declares no unique value"),
        (&["free", "cell", "--owner", "one"], false, "no unique values called"),
        (&["history", "cell", "one"], false, "keeps no history of \"cell\""),
        (&["rebuild", "cell", "--write"], false, "keeps no history of \"cell\""),
        (&["transactions"], true, "No transaction holds a lock."),
        (&["resolve", "00ff", "abort"], false, "00ff is not open"),
        (&["resolve", "first", "commit"], false, "16 hexadecimal digits"),
        (&["show", "cell", "-5"], true, "cell/-5 has nothing stored"),
        (&["erasures"], true, r#""id":"-5""#),
        (&["erase-again", "missing.jsonl"], false, "cannot read missing.jsonl"),
        (&["erase-again", "old.jsonl"], false, "did not apply 1 of the erasures"),
        (&["erasures"], true, r#""id":"old""#),
    ] {
        let (succeeded, text) = run(arguments);
        assert!(succeeded == succeeds && text.contains(words), "{arguments:?}: {text}");
    }
}
