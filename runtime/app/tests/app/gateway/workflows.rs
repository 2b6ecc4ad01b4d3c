//! Workflows and idempotency keys of entities at a real node, for outsiders and for operators. The gateway's table of rights has more tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use serde_json::{Value, json};
use synod::prelude::*;
use synod::services::entities::{Principal, WorkflowQuery};
use synod_http::Config;
use synod_http::internal::{LoadShedder, token_hash};
use synod_testkit::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::node::Served;

const HOUR: Duration = Duration::from_secs(3_600);
const TIMEOUT: Duration = Duration::from_secs(20);

/// JSON has neither bytes nor such keys.
type Receipt = (Bytes, BTreeMap<u8, Option<u8>>, BTreeMap<[u8; 2], u8>);

#[derive(Default, Serialize, Deserialize)]
struct Order(u64);

#[synod::entity("order", clients)]
impl Order {
    fn apply(&mut self, cents: u64) {
        self.0 += cents;
    }

    pub(crate) fn add(order: &mut Live<Self>, cents: u64) -> u64 {
        order.persist(cents);
        order.0
    }

    pub(crate) fn receipt(&self) -> Receipt {
        (Bytes::from_static(&[1, 255]), [(1, None)].into(), [([1, 2], 3)].into())
    }

    pub(crate) fn extremes(&self) -> (u128, Option<Option<u8>>) {
        (u128::MAX, Some(None))
    }

    pub(crate) async fn sign(_: Workflow<Self>) -> Result<Bytes, StepError> {
        Ok(Bytes::from_static(&[7]))
    }

    pub(crate) async fn pay(workflow: Workflow<Self>, note: String) -> Result<Option<u64>, StepError> {
        workflow.change("reserve", |_| 7_u8).await?;
        let charge =
            async move |_: String| if note == "broken" { Err(CallError::retry("no bank")) } else { Ok(()) };
        workflow.with_retry(RetryPolicy::pause_after(1)).call("charge", charge).await?;
        workflow.signal("approve", HOUR).await
    }
}

/// Not open to clients.
#[derive(Default, Serialize, Deserialize)]
struct Audit(u64);

#[synod::entity("audit")]
impl Audit {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn who(&self, #[caller] caller: Principal) -> String {
        caller.subject().to_owned()
    }

    pub(crate) async fn nap(workflow: Workflow<Self>) -> Result<(), StepError> {
        workflow.sleep("nap", HOUR).await
    }
}

/// A node that keeps long records on its disk, and lets six requests wait. Only `root` administers.
async fn start(directory: &Path, shards: u32) -> Served {
    let client = |name: &str| {
        let (hash, is_root) = (token_hash(name), name == "root");
        format!(
            "[[client]]\nname = '{name}'\ntoken_sha256 = '{hash}'\nwrite = ['entities/']\nadminister = {is_root}\n"
        )
    };
    let mut config = Config::loopback(0);
    std::fs::write(
        config.tokens.insert(directory.join("tokens.toml")),
        ["shop", "root"].map(client).concat(),
    )
    .unwrap();
    (config.timeout, config.workers, config.connections_max) = (TIMEOUT, NonZeroUsize::MIN, 8);
    let served = Served::with(&directory.join("data"), &["only"], config).await;
    let options = EntityOptions { shards, memory_bytes: 0, ..EntityOptions::default() };
    served
        .node
        .host_entities(["only"], Kinds::default().entity::<Order>().entity::<Audit>(), options)
        .await
        .unwrap();
    served
}

/// Status and body of the answer to `CLIENT[:KEY] METHOD PATH [BODY]`.
async fn ask(served: &Served, line: &str) -> (u16, String) {
    let words: Vec<&str> = line.split(' ').collect();
    let (client, key) =
        words[0].split_once(':').map_or((words[0], None), |(client, key)| (client, Some(key)));
    let bearer = format!("Bearer {client}");
    let mut headers = vec![("Authorization", &*bearer)];
    headers.extend(key.map(|key| ("Idempotency-Key", key)));
    let body = words.get(3).copied().unwrap_or_default();
    headers.push(("Connection", "close"));
    let mut answer = served.send(words[1], words[2], &headers, body).await;
    (answer.status().as_u16(), answer.body_mut().read_to_string().unwrap())
}

/// Each request has this status, and these words in its body.
async fn check(served: &Served, script: &[(&str, u16, &str)]) {
    for (line, expected, words) in script {
        let (status, body) = ask(served, line).await;
        assert!(status == *expected && body.contains(words), "{line}: {status} {body}");
    }
}

/// Repeats the operator's `GET` until its body has these words.
async fn until(served: &Served, path: &str, words: &str) -> String {
    let mut body = String::new();
    eventually(&format!("{path} has {words}"), async || {
        body = ask(served, &format!("root GET {path}")).await.1;
        body.contains(words)
    })
    .await;
    body
}

#[actix_web::test]
async fn answers_with_bytes_or_other_keys_than_text_have_a_json_form() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 1).await;
    let script = [
        ("shop POST /entities/order/1/order.Receipt", 200, r#"["0x01ff",{"1":null},[[[1,2],3]]]"#),
        ("shop:k POST /entities/order/1/order.Receipt", 200, "0x01ff"),
        ("shop POST /entities/order/1/order.Extremes", 200, "0xffff"),
        ("shop PUT /workflows/order/1/s?workflow=order.Sign&wait_ms=60000", 200, r#""result":"0x07""#),
    ];
    check(&served, &script).await;
    served.stop().await;
}

#[actix_web::test]
async fn a_message_with_a_key_takes_effect_once_for_each_client() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 1).await;
    let script = [
        (r#"shop:k POST /entities/order/1/order.Add {"cents":5}"#, 200, "5"),
        (r#"shop POST /entities/order/1/order.Add {"cents":1}"#, 200, "6"),
        (r#"shop:k POST /entities/order/1/order.Add {"cents":5}"#, 200, "5"),
        (r#"shop:k POST /entities/order/1/order.Add {"cents":2}"#, 422, "another message"),
        (r#"root:k POST /entities/order/1/order.Add {"cents":2}"#, 200, "8"),
        (r#"shop:k POST /entities/order/2/order.Add {"cents":2}"#, 200, "2"),
        (
            r#"shop:l POST /entities/order/1/order.Add {"cents":-1}"#,
            400,
            "decoded: the field cents has to be",
        ),
        (r#"shop:l POST /entities/order/1/order.Add {"cents":1}"#, 200, "9"),
        ("shop:m POST /entities/order/1/order.Other {}", 404, "unsupported"),
        ("shop:m POST /entities/audit/1/order.Add {}", 403, "denied"),
        ("shop: POST /entities/order/1/order.Add {}", 400, "Idempotency-Key"),
    ];
    check(&served, &script).await;
    until(&served, "/metrics", "synod_entity_idempotency_keys{pool=\"default\"} 4\n").await;
    served.stop().await;
}

#[actix_web::test]
async fn an_outsider_starts_follows_signals_and_cancels_workflows() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 2).await;
    let script = [
        ("shop GET /workflows/order/a/b/one", 404, "no workflow with this id"),
        (r#"shop PUT /workflows/order/a/b/one?workflow=order.Pay {"note":""}"#, 202, "accepted"),
        (r#"shop PUT /workflows/order/a/b/one?workflow=order.Pay&wait_ms=1 {"note":""}"#, 202, "running"),
        (r#"shop PUT /workflows/order/a/b/one?workflow=order.Pay {"note":"x"}"#, 422, "other arguments"),
        ("shop GET /workflows/order/a%2Fb/one", 200, "running"),
        ("shop GET /workflows/order/a/b%2Fone", 404, "no workflow with this id"),
        ("shop POST /workflows/order/a/b/one?signal=approve 42", 202, "accepted"),
        ("shop GET /workflows/order/a/b/one?wait_ms=20000", 200, r#""result":42"#),
        (r#"shop PUT /workflows/order/a/b/one?workflow=order.Pay&wait_ms=20000 {"note":""}"#, 200, "done"),
        ("shop DELETE /workflows/order/a/b/one", 409, "too late"),
        (r#"shop PUT /workflows/order/1/two?workflow=order.Pay {"note":""}"#, 202, "accepted"),
        ("shop DELETE /workflows/order/1/two", 202, "accepted"),
        ("shop GET /workflows/order/1/two?wait_ms=20000", 200, r#""cancelled":true"#),
        ("shop PUT /workflows/order/1/x?workflow=order.Add {}", 404, "unsupported"),
        ("shop PUT /workflows/order/1/x?workflow=order.Pay {}", 400, "decoded: the field note is missing"),
        ("shop PUT /workflows/order/1/x?workflow=order.Pay {", 400, "no JSON"),
        ("shop PUT /workflows/order/1/x", 400, "is missing"),
        ("shop POST /workflows/order/1/x?signal=approve 1", 404, "no workflow with this id"),
        ("shop GET /workflows/order/1/x?wait_ms=soon", 400, "bad wait_ms"),
        ("shop GET /workflows/order/1/", 400, "1 to 255 bytes"),
        ("shop GET /workflows/or%2Fder/1/x", 400, "not a valid name"),
        ("shop GET /workflows/order/1", 400, "/workflows/KIND/ENTITY/ID"),
    ];
    check(&served, &script).await;
    served.stop().await;
}

#[actix_web::test]
async fn only_an_operator_inspects_resumes_kills_and_reaches_a_closed_kind() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 2).await;
    served.node.entities_of::<Audit>().unwrap().get("1").nap().start("n").await.unwrap();
    let script = [
        (r#"shop PUT /workflows/order/1/p?workflow=order.Pay {"note":"broken"}"#, 202, "accepted"),
        ("shop PUT /workflows/audit/1/other?workflow=audit.Nap", 403, "denied"),
        ("shop GET /workflows/audit/1/n", 403, "denied"),
        ("shop GET /workflows/audit/1/n?wait_ms=20000", 403, "denied"),
        ("shop POST /workflows/audit/1/n?signal=nap 1", 403, "denied"),
        ("shop DELETE /workflows/audit/1/n", 403, "denied"),
        ("root POST /entities/audit/1/audit.Who {}", 403, "denied"),
        ("shop POST /admin/entities/call?kind=audit&id=1&message=audit.Who", 403, "lacks the right"),
        ("root POST /admin/entities/call?kind=audit&id=1&message=audit.Who&issuer=i&subject=ann", 200, "ann"),
        ("root POST /admin/entities/call?kind=audit&id=1&message=synod.entities.Put", 400, "bad message"),
        ("shop GET /admin/workflows", 403, "lacks the right"),
        ("shop GET /admin/workflows/workflow?kind=order&entity=1&id=p", 403, "lacks the right"),
        ("shop POST /admin/workflows/resume?kind=order&entity=1&id=p", 403, "lacks the right"),
        ("shop POST /admin/workflows/kill?kind=order&entity=1&id=p", 403, "lacks the right"),
        ("shop POST /admin/workflows/resume-all", 403, "lacks the right"),
    ];
    check(&served, &script).await;
    let outsider = served.node.entities().unwrap().workflow("order", "1", "p").for_outsider();
    let denied = Err(WorkflowError::Ask(AskError { cause: Cause::Denied, outcome: Outcome::NotExecuted }));
    assert_eq!((outsider.resume().await, outsider.kill().await), (denied.clone(), denied));
    until(&served, "/status", "1 workflow is paused").await;
    until(&served, "/metrics", "synod_workflows{pool=\"default\",state=\"waiting\"} 1\n").await;
    until(&served, "/metrics", "synod_workflows{pool=\"default\",state=\"paused\"} 1\n").await;
    assert_eq!(served.node.problems().await.len(), 1);
    let script = [
        ("shop GET /readyz", 200, ""),
        ("shop GET /workflows/order/1/p", 200, "paused"),
        ("root GET /admin/workflows?state=paused", 200, "failed at attempt 1: no bank"),
        ("root GET /admin/workflows?state=paused&kind=audit", 200, r#""workflows":[]"#),
        ("root GET /admin/workflows?state=waiting", 200, r#""workflow":"audit.Nap""#),
        ("root GET /admin/workflows?state=asleep", 400, "bad state"),
        ("root GET /admin/workflows?kind=odrer", 404, "no kind of entities"),
        ("root GET /admin/workflows?limit=0", 400, "1 to 1000"),
        ("root GET /admin/workflows?after=2x", 400, "cursor"),
        ("root GET /admin/workflows?after=0x%C3%A4a", 400, "cursor"),
        ("root GET /admin/workflows/workflow?kind=order&entity=1&id=q", 404, "no workflow"),
        ("root POST /admin/workflows/restart?kind=order&entity=1&id=p", 404, "nothing at"),
        ("root POST /admin/workflows/resume?kind=audit&entity=1&id=n", 200, r#""was":"waiting""#),
        ("root POST /admin/workflows/resume-all?kind=audit", 200, r#""workflows":[]"#),
        ("root POST /admin/workflows/resume-all", 200, r#""id":"p""#),
        ("root POST /admin/workflows/kill?kind=order&entity=1&id=p", 200, r#""finished":["reserve"]"#),
        ("root POST /admin/workflows/resume?kind=order&entity=1&id=p", 409, "too late"),
        ("root POST /admin/workflows/cancel?kind=audit&entity=1&id=n", 200, r#""unfinished":["nap"]"#),
        ("shop GET /workflows/order/1/p", 200, "killed"),
    ];
    check(&served, &script).await;
    let metrics = until(&served, "/metrics", "synod_workflows{pool=\"default\",state=\"ended\"} 2\n").await;
    for state in ["running", "waiting", "paused"] {
        assert!(metrics.contains(&format!("state=\"{state}\"}} 0\n")), "{state}: {metrics}");
    }
    assert!(served.node.problems().await.is_empty());
    served.stop().await;
}

#[actix_web::test]
#[ignore = "slow"]
async fn pages_have_each_workflow_once_and_a_report_reads_the_disk() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 2).await;
    let (entities, note) = (served.node.entities().unwrap(), "n".repeat(200));
    // More than a shard lists at a time.
    let names: BTreeSet<_> = (0..600).map(|it| (format!("a/{}\n", it / 2), format!("ä/{it}"))).collect();
    let orders = served.node.entities_of::<Order>().unwrap();
    orders.get("first").add(0).deadline(TIMEOUT).await.unwrap();
    let starts = names.iter().map(|(entity, id)| orders.get(entity).pay(note.clone()).start(id));
    assert!(join_all(starts).await.iter().all(Result::is_ok));
    until(&served, "/metrics", "synod_workflows{pool=\"default\",state=\"waiting\"} 600\n").await;
    for (count, state) in [(1_000, None), (70, Some("waiting".parse().unwrap()))] {
        let (mut query, mut listed) = (WorkflowQuery::default(), Vec::new());
        (query.count, query.state, query.kind) = (count, state, state.map(|_| "order".to_owned()));
        loop {
            let page = entities.workflows(&query, TIMEOUT).await.unwrap();
            assert!(page.workflows.len() <= count && page.incomplete.is_empty(), "{page:?}");
            listed.extend(page.workflows.into_iter().map(|it| (it.entity, it.id)));
            query.after = page.next;
            if query.after.is_none() {
                break;
            }
        }
        assert_eq!((listed.len(), &BTreeSet::from_iter(listed)), (names.len(), &names));
    }
    let report =
        until(&served, "/admin/workflows/workflow?kind=order&entity=a/0%0A&id=%C3%A4/1", "steps").await;
    let report: Value = serde_json::from_str(&report).unwrap();
    let column = |field| {
        Value::from_iter(report["steps"].as_array().unwrap().iter().map(|step| step.get(field).cloned()))
    };
    assert_eq!(report["arguments"], json!({ "note": note }));
    assert_eq!(column("name"), json!(["reserve", "charge", "approve"]));
    assert_eq!(
        (column("state"), column("result")),
        (json!(["done", "done", "waiting"]), json!([7, null, null]))
    );
    assert!(column("due_ms")[2].as_u64() > report["summary"]["started_ms"].as_u64(), "{report}");
    served.stop().await;
}

#[actix_web::test]
async fn waiting_requests_leave_connections_to_others_and_end_with_the_gateway() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 1).await;
    check(&served, &[(r#"shop PUT /workflows/order/1/p?workflow=order.Pay {"note":""}"#, 202, "")]).await;
    let address = served.address();
    let wait = |_| async move {
        let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
        let request = "GET /workflows/order/1/p?wait_ms=60000 HTTP/1.0\r\nAuthorization: Bearer shop\r\n\r\n";
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    let mut waiting: FuturesUnordered<_> = (0..7).map(wait).collect();
    let refused = waiting.next().await.unwrap();
    assert!(refused.contains(" 503 ") && refused.contains("has 6 watches"), "{refused}");
    let script = [
        ("shop GET /workflows/order/1/p", 200, "running"),
        (r#"shop PUT /workflows/order/1/q?workflow=order.Pay&wait_ms=1 {"note":""}"#, 503, "not_executed"),
        ("shop GET /workflows/order/1/q", 404, ""),
    ];
    check(&served, &script).await;
    let ((), answers) = tokio::join!(served.stop(), waiting.collect::<Vec<_>>());
    assert!(answers.len() == 6 && answers.iter().all(|answer| answer.contains("shuts down")), "{answers:?}");
}

#[actix_web::test]
async fn without_a_free_slot_only_requests_to_entities_and_workflows_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path(), 1).await;
    let (shedder, mut tickets) = (LoadShedder::of(&served.node), Vec::new());
    for route in ["message", "start", "status", "signal"] {
        while let Some(ticket) = shedder.admit(&served.node, &|| route.to_owned()).now_or_never() {
            tickets.push(ticket);
        }
    }
    // The shedder's timer is on this thread, so no slot expires while the thread blocks.
    for (line, is_refused) in [
        ("POST /entities/order/1/order.Receipt?timeout_ms=200", true),
        ("PUT /workflows/order/1/s?workflow=order.Sign&timeout_ms=200", true),
        ("POST /workflows/order/1/s?signal=approve&timeout_ms=200", true),
        ("GET /workflows/order/1/s?timeout_ms=200", true),
        ("GET /healthz", false),
    ] {
        let mut stream = std::net::TcpStream::connect(served.address()).unwrap();
        let request = format!(
            "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Bearer shop\r\n\r\n"
        );
        std::io::Write::write_all(&mut stream, request.as_bytes()).unwrap();
        let answer = std::io::read_to_string(stream).unwrap();
        for words in [" 503 ", "retry-after: 1", "overloaded", "not_executed"] {
            assert_eq!(answer.contains(words), is_refused, "{line}: {answer}");
        }
    }
    let script = [
        ("shop GET /workflows/order/1/s", 404, ""),
        ("root GET /metrics", 200, "synod_overload_refusals_total 4\n"),
    ];
    check(&served, &script).await;
    served.stop().await;
}
