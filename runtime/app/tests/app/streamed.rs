//! An actor's stream as server-sent events and as a download, on a simulated node.

use std::time::Duration;

use futures_util::{FutureExt, StreamExt, stream};
use synod::actor::Limits;
use synod::sim::SimCluster;
use synod_app::actix_web::{HttpMessage, HttpRequest};
use synod_app::internal::TokenEnd;
use synod_app::prelude::*;
use synod_app::{SimClient, StreamDownload, StreamEvents};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// A stream of the words in the path. `fail` is an error, and `wait` takes 20 seconds.
fn words(node: &Node, request: &HttpRequest) -> Streaming<String> {
    let words: Vec<String> = request.match_info().query("words").split(',').map(String::from).collect();
    request.extensions_mut().insert(TokenEnd(sleep(25 * SECOND).boxed_local().shared()));
    node.system().try_stream(stream::iter(words).then(async |word| {
        if word == "wait" {
            sleep(20 * SECOND).await;
        }
        if word == "fail" { Err("no more words") } else { Ok(word) }
    }))
}

fn app() -> App {
    App::new("words")
        .get("/events/{words}", async |node: Data<Node>, request: HttpRequest| {
            StreamEvents::of(words(&node, &request))
        })
        .get("/refused", async |node: Data<Node>| {
            // Each takes a source and a reader.
            let open = || node.system().stream(stream::pending::<String>());
            let _others = Vec::from_iter((0..Limits::default().streams_max / 2).map(|_| open()));
            StreamDownload::of("text/plain", open())
        })
        .get("/file/{words}", async |node: Data<Node>, request: HttpRequest| {
            StreamDownload::of("text/plain", words(&node, &request)).file_name("words.txt")
        })
}

fn run(test: impl AsyncFnOnce(Node, SimClient)) {
    let start = |boot| app().start_simulated(boot, "");
    SimCluster::run(1, &["n1"], start, async |cluster: SimCluster| {
        let node = cluster.node("n1").await;
        test(node.clone(), SimClient::of(&node)).await;
    });
}

/// The text before the event `end`, and the status and the cause in that event.
async fn events(client: &SimClient, words: &str) -> (String, String) {
    let response = client.get(&format!("/events/{words}")).await.unwrap();
    assert_eq!(response.header("content-type"), Some("text/event-stream"));
    let text = response.text();
    let (before, end) = text.split_once("event: end\ndata: ").unwrap();
    let end: serde_json::Value = serde_json::from_str(end).unwrap();
    (before.to_owned(), format!("{} {}", end["status"], end["cause"].as_str().unwrap()))
}

#[test]
fn the_last_event_says_whether_a_stream_is_complete() {
    run(async |node, client| {
        for (words, before, end) in [
            ("a,b", "data: \"a\"\n\ndata: \"b\"\n\nid: complete\n", "200 complete"),
            ("a,fail,b", "data: \"a\"\n\n", "500 source_failed"),
            ("wait,wait", ":\n\ndata: \"wait\"\n\n", "401 invalid_token"),
        ] {
            assert_eq!(events(&client, words).await, (before.to_owned(), end.to_owned()));
        }
        let again = client.clone().with_header("last-event-id", "complete").get("/events/a").await;
        assert_eq!(again.unwrap().status(), 204);
        assert_eq!(client.request("HEAD", "/events/wait", b"").await.unwrap().status(), 200);
        let stop = async {
            sleep(SECOND).await;
            node.announce_shutdown();
        };
        assert_eq!(tokio::join!(events(&client, "wait"), stop).0.1, "503 unavailable");
    });
}

#[test]
#[ignore = "slow"]
fn a_node_with_too_many_streams_answers_503() {
    run(async |_, client| assert_eq!(client.get("/refused").await.unwrap().status(), 503));
}

#[test]
fn a_download_outlasts_its_token_and_a_failure_aborts_it() {
    run(async |_, client| {
        let whole = client.get("/file/a,,wait,wait").await.unwrap();
        assert_eq!(whole.text(), "awaitwait");
        assert_eq!(whole.header("content-type"), Some("text/plain"));
        assert_eq!(whole.header("content-disposition"), Some("attachment; filename=\"words.txt\""));
        assert_eq!(client.get("/file/a,fail").await.err(), Some(AskError::unknown(Cause::Unreachable)));
    });
}
