//! Imports, ranges and watches against real sockets.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use synod_http::internal::{Found, Step, StepResult, Transacted, Transaction};
use tempfile::NamedTempFile;

use super::KvCommand;
use crate::client::Path;
use crate::fake_node::{FakeNode, FakeReply, FakeRequest};
use crate::output::Form;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    command: KvCommand,
}

fn run(arguments: &[&str]) -> Result<(), String> {
    let line = Line::try_parse_from([&["kv"], arguments].concat()).map_err(|error| error.to_string())?;
    line.command.run(Form::Programs).map_err(|failure| failure.to_string())
}

/// A map over HTTP that does every write once, counts the rows written, and loses the first answer to each write. It refuses the row
/// `refused`, alone and among others.
fn forgetful(written: &Arc<AtomicUsize>) -> FakeNode {
    let rows: Mutex<BTreeMap<String, Vec<u8>>> = Mutex::default();
    let answers: Mutex<BTreeMap<String, (u16, Vec<u8>)>> = Mutex::default();
    let written = written.clone();
    FakeNode::start(move |asked: &FakeRequest| {
        let path = asked.line.split(' ').nth(1).unwrap().split('?').next().unwrap();
        let mut rows = rows.lock().unwrap();
        let Some(key) = asked.header("Idempotency-Key") else {
            let (status, value) = rows.get(path).map_or((404, Vec::new()), |value| (200, value.clone()));
            return FakeReply::Answer(status, Vec::new(), value);
        };
        let mut answers = answers.lock().unwrap();
        if let Some((status, body)) = answers.get(key) {
            return FakeReply::Answer(*status, vec![("Synod-Index", "1".to_owned())], body.clone());
        }
        if String::from_utf8_lossy(&[path.as_bytes(), &asked.body].concat()).contains("refused") {
            return FakeReply::Answer(413, Vec::new(), b"{\"error\":\"too long\"}".to_vec());
        }
        let answer = if path == "/txn" {
            let transaction = serde_json::from_slice(&asked.body).unwrap();
            (200, serde_json::to_vec(&transacted(&mut rows, &written, transaction)).unwrap())
        } else {
            written.fetch_add(1, Ordering::Relaxed);
            rows.insert(path.to_owned(), asked.body.clone());
            (201, Vec::new())
        };
        answers.insert(key.to_owned(), answer);
        FakeReply::Hang
    })
}

/// What a transaction does that compares with absence only.
fn transacted(
    rows: &mut BTreeMap<String, Vec<u8>>,
    written: &AtomicUsize,
    transaction: Transaction,
) -> Transacted {
    let path = |key: &str| Path::of_key(key).as_str().to_owned();
    let succeeded = transaction.compare.iter().all(|condition| !rows.contains_key(&path(&condition.key)));
    let steps = if succeeded { transaction.then } else { transaction.otherwise };
    let mut results = Vec::new();
    for step in steps {
        results.push(match step {
            Step::Put { key, value, .. } => {
                written.fetch_add(1, Ordering::Relaxed);
                let value = STANDARD.decode(value).unwrap();
                StepResult::Put { created: rows.insert(path(&key), value).is_none() }
            }
            Step::Get { key } => {
                let found = |value| Found { value: STANDARD.encode(value), index: 1 };
                StepResult::Get(rows.get(&path(&key)).map(found))
            }
            Step::Delete { .. } => panic!("an import deletes nothing"),
        });
    }
    Transacted { succeeded, results, index: 1 }
}

fn file(rows: &[u8]) -> (NamedTempFile, PathBuf) {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(rows).unwrap();
    let path = file.path().to_owned();
    (file, path)
}

#[test]
fn an_import_survives_lost_answers_and_a_second_one_writes_nothing() {
    let written = Arc::default();
    let node = forgetful(&written);
    let rows: String = (0..600).map(|row| format!("{row},x\n")).collect();
    let (_file, path) = file(format!("{rows}A B/c,\u{e9},x\n").as_bytes());
    let path = path.to_str().unwrap();
    run(&["--addr", &node.address, "import", path]).unwrap();
    assert_eq!(written.load(Ordering::Relaxed), 601);
    assert!(node.asked().len() < 20, "{} requests", node.asked().len());
    run(&["--addr", &node.address, "verify", path]).unwrap();
    run(&["import", path, "--addr", &node.address]).unwrap();
    assert_eq!(written.load(Ordering::Relaxed), 601);
    let (_file, path) = file(format!("{}0599,new\n", rows.replace("\n7,x\n", "\n7,y\n")).as_bytes());
    run(&["import", path.to_str().unwrap(), "--addr", &node.address]).unwrap();
    assert_eq!(written.load(Ordering::Relaxed), 603, "what differs is written, and nothing else");
    run(&["--addr", &node.address, "verify", path.to_str().unwrap()]).unwrap();
}

#[test]
fn verify_fails_when_a_node_has_another_value() {
    let node = forgetful(&Arc::default());
    let (_same, same) = file(b"a,1\nb,2\n");
    let (_other, other) = file(b"a,1\nb,3\n");
    run(&["--addr", &node.address, "import", same.to_str().unwrap()]).unwrap();
    let refusal =
        run(&["--addr", &node.address, "verify", other.to_str().unwrap(), "--settle", "0.01"]).unwrap_err();
    assert!(refusal.starts_with("1 rows differ"), "{refusal}");
}

#[test]
fn a_row_that_is_refused_keeps_no_other_one_out() {
    let written = Arc::default();
    let node = forgetful(&written);
    let rows: String = (0..100).map(|row| format!("{row},x\n")).collect();
    let (_file, path) = file(format!("{rows}refused,x\nlast,x\n").as_bytes());
    let refusal = run(&["--addr", &node.address, "import", path.to_str().unwrap()]).unwrap_err();
    assert!(refusal.starts_with("1 of 102 rows") && refusal.ends_with("were not acknowledged"), "{refusal}");
    assert_eq!(written.load(Ordering::Relaxed), 101);
}

#[test]
fn an_import_gives_up_when_no_node_serves_for_as_long_as_a_row_may_take() {
    let node = FakeNode::start(|_: &FakeRequest| FakeReply::Answer(503, Vec::new(), b"{}".to_vec()));
    let rows: String = (0..60).map(|row| format!("{row},x\n")).collect();
    let (_file, path) = file(rows.as_bytes());
    let path = path.to_str().unwrap();
    let refusal =
        run(&["--addr", &node.address, "--timeout", "0.05", "import", path, "--jobs", "1"]).unwrap_err();
    assert!(refusal.starts_with("60 of 60 rows"), "{refusal}");
    let asked = node.asked().len();
    assert!((1..60).contains(&asked), "{asked} requests for one row that was tried");
}

#[test]
fn a_range_reads_page_after_page_until_one_is_empty() {
    let node = FakeNode::start(|asked: &FakeRequest| {
        let body = match asked.line.as_str() {
            line if line.contains("after=b") => "[]",
            line if line.contains("after=a") => "[{\"key\":\"b\",\"value\":\"\",\"index\":2}]",
            _ => "[{\"key\":\"a\",\"value\":\"\",\"index\":1}]",
        };
        FakeReply::Answer(200, Vec::new(), body.as_bytes().to_vec())
    });
    run(&["--addr", &node.address, "range", "x/", "--limit", "5", "--consistency", "stale"]).unwrap();
    let lines: Vec<String> = node.asked().into_iter().map(|asked| asked.line).collect();
    assert_eq!(lines.len(), 3);
    assert!(lines[0].starts_with("GET /kv?prefix=x%2F&consistency=stale&limit=5 "), "{}", lines[0]);
    assert!(lines[2].contains("&limit=3&after=b "), "{}", lines[2]);
}

#[test]
fn a_range_without_a_limit_is_the_whole_one() {
    let rows = |range: std::ops::Range<u32>| {
        let row = |row| format!("{{\"key\":\"{row:04}\",\"value\":\"\",\"index\":1}}");
        format!("[{}]", range.map(row).collect::<Vec<_>>().join(","))
    };
    let node = FakeNode::start(move |asked: &FakeRequest| {
        let body = match asked.line.as_str() {
            line if line.contains("after=1199") => rows(0..0),
            line if line.contains("after=0999") => rows(1000..1200),
            _ => rows(0..1000),
        };
        FakeReply::Answer(200, Vec::new(), body.into_bytes())
    });
    run(&["--addr", &node.address, "range"]).unwrap();
    let asked = node.asked();
    assert_eq!(asked.len(), 3);
    assert!(asked.iter().all(|asked| asked.line.contains("&limit=1000")));
}

#[test]
fn a_watch_goes_on_from_where_it_began_when_nothing_had_happened() {
    let node = FakeNode::start(|asked: &FakeRequest| match asked.header("Last-Event-ID") {
        None => FakeReply::Answer(200, Vec::new(), b"id: 7\n\n: alive\n\n".to_vec()),
        Some(_) => {
            let event = "id: 8\ndata: {\"type\":\"put\",\"key\":\"a\",\"value\":\"\",\"index\":8}\n\n";
            FakeReply::Answer(200, Vec::new(), event.into())
        }
    });
    run(&["--addr", &node.address, "watch", "a", "--count", "1"]).unwrap();
    let ids: Vec<_> =
        node.asked().iter().map(|asked| asked.header("Last-Event-ID").map(str::to_owned)).collect();
    assert_eq!(ids, [None, Some("7".to_owned())]);
}

#[test]
fn a_watch_comes_back_where_it_was() {
    let node = FakeNode::start(|asked: &FakeRequest| {
        let index = if asked.header("Last-Event-ID").is_some() { 2 } else { 1 };
        let data = format!("{{\"type\":\"put\",\"key\":\"a\",\"value\":\"\",\"index\":{index}}}");
        FakeReply::Answer(200, Vec::new(), format!("id: {index}\ndata: {data}\n\n").into_bytes())
    });
    run(&["--addr", &node.address, "watch", "a", "--from", "1", "--count", "2"]).unwrap();
    let asked = node.asked();
    assert!(
        asked[0].line.starts_with("GET /kv?watch=a&from=1 ") && asked[0].header("Last-Event-ID").is_none()
    );
    assert!(asked[1].line.starts_with("GET /kv?watch=a ") && asked[1].header("Last-Event-ID") == Some("1"));
}

#[test]
fn a_watch_of_a_cluster_that_was_replaced_begins_anew() {
    let node = FakeNode::start(|asked: &FakeRequest| {
        if asked.header("Last-Event-ID").is_some() {
            let gone = r#"{"error":"another cluster","outcome":"not_executed","oldest":3,"last":5}"#;
            return FakeReply::Answer(410, Vec::new(), gone.into());
        }
        let index = if asked.line.contains("from=3") { 3 } else { 40 };
        let data = format!("{{\"type\":\"put\",\"key\":\"a\",\"value\":\"\",\"index\":{index}}}");
        FakeReply::Answer(200, Vec::new(), format!("id: {index}\ndata: {data}\n\n").into_bytes())
    });
    run(&["--addr", &node.address, "watch", "a", "--count", "2"]).unwrap();
    let lines: Vec<String> = node.asked().iter().map(|asked| asked.line.trim_end().to_owned()).collect();
    assert_eq!(lines.last().map(String::as_str), Some("GET /kv?watch=a&from=3 HTTP/1.1"), "{lines:?}");
}

#[test]
fn bad_arguments_are_refused_by_name() {
    let cases: [(&[&str], &str); 5] = [
        (&["get", "a", "--addr", "nowhere"], "no address"),
        (&["put", "a", "b", "--expect", "c", "--expect-absent"], "--expect"),
        (&["import", "f", "--jobs", "0"], "--jobs"),
        (&["get", "a", "--timeout", "0"], "--timeout"),
        (&["import", "/nonexistent/file"], "/nonexistent/file"),
    ];
    for (arguments, word) in cases {
        let refusal = run(arguments).unwrap_err();
        assert!(refusal.contains(word), "{arguments:?}: {refusal}");
    }
}

#[test]
fn a_lease_is_asked_for_by_its_name_and_one_that_is_gone_is_a_failure() {
    let node =
        FakeNode::start(|asked: &FakeRequest| match asked.line.trim_end().trim_end_matches(" HTTP/1.1") {
            "POST /leases?ttl=2.5" => FakeReply::Answer(201, Vec::new(), b"{\"lease\":17}".to_vec()),
            "PUT /leases/17" => FakeReply::Answer(204, Vec::new(), Vec::new()),
            "PUT /kv/a?lease=17" => FakeReply::Answer(201, Vec::new(), Vec::new()),
            _ => FakeReply::Answer(404, Vec::new(), b"{\"error\":\"there is no such lease\"}".to_vec()),
        });
    let at = ["--addr", node.address.as_str()];
    let lease = |rest: &[&str]| run(&[&["lease"], rest, &at].concat());
    assert_eq!(lease(&["grant", "2.5"]), Ok(()));
    assert_eq!(lease(&["keep-alive", "17"]), Ok(()));
    assert_eq!(run(&[&["put", "a", "1", "--lease", "17"], &at[..]].concat()), Ok(()));
    assert_eq!(lease(&["revoke", "18"]), Err("there is no such lease".to_owned()));
    // An empty body ends with a line of its own, which this server takes for a request.
    let asked: Vec<FakeRequest> = node.asked().into_iter().filter(|asked| asked.line.contains('/')).collect();
    assert_eq!(asked.len(), 4);
    assert!(asked.iter().all(|asked| asked.header("Idempotency-Key").is_some()));
}

#[test]
fn a_transaction_fails_when_a_condition_does_not_hold_and_a_bad_one_is_asked_of_nobody() {
    let node = FakeNode::start(|asked: &FakeRequest| {
        let held = String::from_utf8_lossy(&asked.body).contains("\"compare\"");
        let body = format!(r#"{{"succeeded":{},"results":[{{"get":null}}],"index":4}}"#, !held);
        FakeReply::Answer(200, Vec::new(), body.into_bytes())
    });
    let txn = |text: &str| {
        let (_file, path) = file(text.as_bytes());
        run(&["--addr", &node.address, "txn", path.to_str().unwrap()])
    };
    assert_eq!(txn(r#"{"then":[{"get":{"key":"a"}}]}"#), Ok(()));
    let refused = txn(r#"{"compare":[{"key":"a","absent":true}],"then":[]}"#);
    assert_eq!(refused, Err("a condition did not hold".to_owned()));
    assert!(node.asked().iter().all(|asked| asked.line.starts_with("POST /txn ")));
    assert!(txn(r#"{"them":[]}"#).unwrap_err().contains("unknown field `them`"));
    assert_eq!(node.asked().len(), 2);
}
