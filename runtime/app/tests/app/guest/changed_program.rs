//! A guest whose stored types change: its start, and the command `check`.

use std::process::ExitCode;

use futures_util::future::{join_all, try_join_all};
use synod_app::prelude::*;
use synod_testkit::{TIMEOUT, soon};

use super::apps::{add, app, files};
use super::program::GRACE;

/// The kind `counter`, with a text in place of its number.
#[derive(Default, Serialize, Deserialize)]
struct Label(String);

#[entity("counter")]
impl Label {
    fn apply(&mut self, text: String) {
        self.0 = text;
    }

    pub(crate) fn text(&self) -> String {
        self.0.clone()
    }
}

fn misreading() -> App {
    App::new("demo").entity::<Label>().shards(1)
}

#[tokio::test]
async fn a_program_that_would_misread_fails_check_and_does_not_start() {
    let (places, _kept) = files(1);
    let node = App::start(places[0].config(), app).await.unwrap();
    assert_eq!(add(node.clone()).await, 1);
    let check = ["demo", "check", "--addr", &places[0].http.to_string()];
    assert_eq!(App::run_command(check, app), Some(ExitCode::SUCCESS));
    assert_eq!(App::run_command(check, misreading), Some(ExitCode::FAILURE));
    node.shutdown(GRACE).await;

    let calls_entity = || {
        misreading().on_start(async |node| {
            node.entities_of::<Label>()?.get("a").text().deadline(TIMEOUT).await?;
            Ok(())
        })
    };
    for make in [misreading, calls_entity] {
        let error = App::start(places[0].config(), make).await.err().unwrap().to_string();
        assert!(error.contains("would misread stored data: counter/"), "{error}");
        assert!(error.contains("start the earlier program"), "{error}");
    }
    let node = App::start(places[0].config(), app).await.unwrap();
    assert_eq!(add(node.clone()).await, 2);
    node.shutdown(GRACE).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_node_that_started_without_a_majority_ends_when_it_would_misread() {
    let (places, _kept) = files(2);
    let nodes = try_join_all(places.iter().map(|place| App::start(place.config(), app))).await.unwrap();
    assert_eq!(add(nodes[0].clone()).await, 1);
    join_all(nodes.iter().map(|node| node.shutdown(GRACE))).await;

    let alone = soon(App::start(places[0].config(), misreading)).await.unwrap();
    let other = App::start(places[1].config(), app).await.unwrap();
    let error = soon(App::ended(&alone)).await.unwrap_err().to_string();
    assert!(error.contains("would misread stored data"), "{error}");
    other.shutdown(GRACE).await;
}

#[test]
fn other_arguments_stay_with_the_program() {
    for arguments in [&[][..], &["demo"], &["demo", "--help"], &["demo", "serve", "check"]] {
        assert_eq!(App::run_command(arguments, || unreachable!("no command needs the App")), None);
    }
}
