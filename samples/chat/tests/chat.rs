//! The chat's sockets in a simulated cluster. `browser.test.js` tests the page.

use std::time::Duration;

use serde_json::Value;
use synod::sim::{SimCluster, for_each_seed};
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::sockets::{SimSocket, SimSocketEnd};

const SECOND: Duration = Duration::from_secs(1);
const LOGIN: &str = "[login]\nissuer = 'test'\nsecret = 'only-for-the-tests-of-the-sample-chat'";
/// JWTs of that login for the subjects `Ann` and `Bob`, until the year 2100.
const ANN: &str = "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJ0ZXN0Iiwic3ViIjoiQW5uIiwiZXhwIjo0MTAyNDQ0ODAwfQ.\
    oIhA0hWuCdpBIQC0AE4Vkie4alKqgU-DlMXWQCNIHcc";
const BOB: &str = "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJ0ZXN0Iiwic3ViIjoiQm9iIiwiZXhwIjo0MTAyNDQ0ODAwfQ.\
    tdUY8hKcw8oXn-1cpA2zfndhikZhyq44NGVbOjgOxaU";

#[test]
fn users_see_each_other_and_each_post_once() {
    run(1, &["n1"], async |cluster| {
        let node = cluster.node("n1").await;
        assert_eq!(connect(&node, "none", "general").await.unwrap_err().code, 401);
        assert_eq!(connect(&node, ANN, "No_Room").await.unwrap_err().code, 400);
        let mut ann = connect(&node, ANN, "general").await.unwrap();
        for (id, text) in [("1", "Hello"), ("1", "Hello"), ("1", "Other"), ("2", " ")] {
            ann.send(&json!({ "Say": { "id": id, "text": text } }));
            let refusal = next(&mut ann, "/Confirmation/refusal").await;
            assert_eq!(refusal.is_null(), text == "Hello", "{refusal}");
        }

        let mut bob = connect(&node, BOB, "general").await.unwrap();
        ann.send("Typing");
        cluster.sleep(SECOND).await;
        let frames = bob.received();
        assert_eq!(texts(&frames), ["Hello"]);
        assert!(frames.iter().any(|frame| frame["data"]["Typing"]["name"] == "Ann"));
        let present = frames.iter().filter_map(|frame| frame["present"].as_object());
        assert_eq!(present.map(|users| users.len()).sum::<usize>(), 2);
    });
}

#[test]
fn an_answer_streams_until_it_ends_or_is_stopped() {
    run(1, &["n1"], async |cluster| {
        let mut ann = connect(&cluster.node("n1").await, ANN, "help").await.unwrap();
        ann.send(&json!({ "Say": { "id": "1", "text": "@assistant hello" } }));
        cluster.sleep(10 * SECOND).await;
        let frames = ann.received();
        assert_eq!(texts(&frames), ["@assistant hello", &draft(&frames)]);

        ann.send(&json!({ "Say": { "id": "2", "text": "@assistant again" } }));
        let id = next(&mut ann, "/data/rows/0/1/id").await;
        ann.send(&json!({ "Stop": { "id": id } }));
        cluster.sleep(SECOND).await;
        assert_eq!(texts(&ann.received()).last().unwrap(), "The answer was stopped.");
        cluster.sleep(SECOND).await;
        assert!(ann.received().is_empty(), "no draft follows");
    });
}

#[test]
fn a_reload_in_the_middle_of_an_answer_loses_and_doubles_nothing() {
    run(1, &["n1"], async |cluster| {
        let node = cluster.node("n1").await;
        let mut ann = connect(&node, ANN, "help").await.unwrap();
        ann.send(&json!({ "Say": { "id": "1", "text": "@assistant hello" } }));
        cluster.sleep(2 * SECOND).await;
        let (before, mut reloaded) = (ann.received(), connect(&node, ANN, "help").await.unwrap());
        cluster.sleep(10 * SECOND).await;
        let frames = reloaded.received();
        assert!(!draft(&before).is_empty() && texts(&before).len() == 1);
        assert_eq!(texts(&frames), ["@assistant hello", &draft(&frames)]);

        let mut later = connect(&node, BOB, "help").await.unwrap();
        cluster.sleep(SECOND).await;
        assert_eq!(draft(&later.received()), "");
    });
}

#[test]
fn the_assistant_answers_only_to_its_own_name_in_any_case() {
    run(1, &["n1"], async |cluster| {
        let mut ann = connect(&cluster.node("n1").await, ANN, "help").await.unwrap();
        for (text, posts) in
            [("@Assistant hello", 2), ("@assistant, hi", 2), ("@assistants are fun", 1), ("@assistanß", 1)]
        {
            ann.send(&json!({ "Say": { "id": text, "text": text } }));
            cluster.sleep(10 * SECOND).await;
            assert_eq!(texts(&ann.received()).len(), posts, "{text}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_post_is_lost_or_doubled_while_nodes_fail_and_stop() {
    const NODES: [&str; 3] = ["n1", "n2", "n3"];
    for_each_seed(0..2, |seed| {
        run(seed, &NODES, async |cluster| {
            let posts: Vec<String> = (0..80).map(|number| format!("post {number}")).collect();
            let mut frames = Vec::new();
            let faults = async {
                cluster.disturb(20 * SECOND).await;
                for name in NODES {
                    cluster.node(name).await.announce_shutdown();
                    cluster.sleep(5 * SECOND).await;
                    cluster.restart(name);
                }
            };
            let page = async {
                let mut confirmed = 0;
                while talk(&cluster, &posts, &mut confirmed, &mut frames).await.is_err() {
                    cluster.sleep(SECOND / 2).await;
                }
            };
            tokio::join!(faults, page);
            assert_eq!(texts(&frames), posts);
        });
    });
}

fn run(seed: u64, names: &[&str], test: impl AsyncFnOnce(SimCluster)) {
    let start = |boot| chat::app().start_simulated(boot, LOGIN);
    SimCluster::run(seed, names, start, async |cluster: SimCluster| {
        cluster.simulation().limit(600 * SECOND);
        test(cluster).await;
    });
}

async fn connect(node: &Node, token: &str, room: &str) -> Result<SimSocket, SimSocketEnd> {
    let client = SimClient::of(node).with_header("authorization", &format!("Bearer {token}"));
    client.socket(&format!("/rooms/{room}")).await
}

/// Skips frames until one has a value at this JSON pointer.
async fn next(socket: &mut SimSocket, pointer: &str) -> Value {
    loop {
        if let Some(value) = socket.receive::<Value>().await.unwrap().pointer(pointer) {
            return value.clone();
        }
    }
}

/// The texts of all stored posts in these frames.
fn texts(frames: &[Value]) -> Vec<String> {
    rows(frames, "posts").map(|row| row[1]["post"]["text"].as_str().unwrap().to_owned()).collect()
}

/// The pieces of an answer in these frames, joined.
fn draft(frames: &[Value]) -> String {
    rows(frames, "pieces").filter_map(|row| row[1]["text"].as_str()).collect()
}

fn rows<'a>(frames: &'a [Value], read: &'a str) -> impl Iterator<Item = &'a Value> {
    let of_read = frames.iter().filter(move |frame| frame["read"] == read);
    of_read.filter_map(|frame| frame["data"]["rows"].as_array()).flatten()
}

/// One connection of a page. It resumes at the last cursor, and sends the posts that are not yet confirmed.
async fn talk(
    cluster: &SimCluster,
    posts: &[String],
    confirmed: &mut usize,
    frames: &mut Vec<Value>,
) -> Result<(), SimSocketEnd> {
    let cursor = frames
        .iter()
        .rev()
        .filter(|frame| frame["read"] == "posts")
        .find_map(|frame| frame["cursor"].as_str())
        .unwrap_or_default();
    let mut socket =
        connect(&cluster.any_node().await, ANN, &format!("general?after.posts={cursor}")).await?;
    while let Some(text) = posts.get(*confirmed) {
        socket.send(&json!({ "Say": { "id": text, "text": text } }));
        loop {
            let frame: Value = socket.receive().await?;
            if frame.get("Confirmation").is_some() {
                break;
            }
            frames.push(frame);
        }
        *confirmed += 1;
        cluster.sleep(SECOND / 2).await;
    }
    while texts(frames).last() != posts.last() {
        frames.push(socket.receive().await?);
    }
    Ok(())
}
