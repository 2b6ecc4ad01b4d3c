//! `App::start`, and the ways in which its node ends.

use std::future::pending;
use std::io::{self, Read};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join_all, try_join_all};
use synod_app::prelude::*;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, TIMEOUT, http, soon};
use tempfile::TempDir;
use tokio::sync::oneshot;

use super::program::{Counter, GRACE, in_task, one_shard};

pub(super) fn app() -> App {
    App::new("demo").entity::<Counter>().entity_options(one_shard())
}

pub(super) fn files(nodes: usize) -> (Vec<Place>, (TempDir, Ports)) {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let (http, quic): (Vec<_>, Vec<_>) =
        (1..=nodes).map(|it| (ports.address(it), ports.port(nodes + it))).unzip();
    let mut places = Place::all(root.path(), &http, &quic);
    places[0].app = Some(ports.address(0));
    prepare(root.path(), &places).unwrap();
    (places, (root, ports))
}

pub(super) async fn add(node: Node) -> u64 {
    node.entities_of::<Counter>().unwrap().get("a").add(1).deadline(TIMEOUT).await.unwrap()
}

#[tokio::test]
async fn two_nodes_share_an_entity() {
    let (places, _kept) = files(2);
    let nodes = try_join_all(places.iter().map(|place| App::start(place.config(), app))).await.unwrap();
    assert_eq!((add(nodes[0].clone()).await, add(nodes[1].clone()).await), (1, 2));
    join_all(nodes.iter().map(|node| node.shutdown(Duration::from_millis(200)))).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn founders_start_one_after_the_other() {
    let (places, _kept) = files(3);
    let mut nodes = Vec::new();
    for place in &places {
        nodes.push(soon(App::start(place.config(), app)).await.unwrap());
    }
    assert_eq!(add(nodes[0].clone()).await, 1);
    join_all(nodes.iter().map(|node| node.shutdown(GRACE))).await;
}

#[test]
fn a_node_outlives_its_runtime_and_a_shutdown_frees_its_ports_and_directory() {
    let (places, _kept) = files(1);
    for count in 1..=2 {
        let node = in_task(App::start(places[0].config(), || app().get("/", async || "hello"))).unwrap();
        assert_eq!(in_task(add(node.clone())), count);
        assert_eq!(http::get(places[0].app.unwrap(), "/").as_deref(), Some("hello"));
        assert!(http::get(places[0].http, "/healthz").is_some());
        in_task(async move {
            node.shutdown(GRACE).await;
            App::ended(&node).await.unwrap();
        });
    }
}

#[tokio::test]
async fn a_failed_start_gives_its_reason_and_can_be_repeated() {
    let (places, _kept) = files(1);
    let programs: [(fn() -> App, _); 5] = [
        (|| app().pool("a").pool("b"), "a program has one pool"),
        (|| std::panic::resume_unwind(Box::new(())), "panicked"),
        (|| app().on_start(async |_| std::panic::resume_unwind(Box::new(()))), "panicked"),
        (
            || {
                app().on_start(async |node| {
                    node.shutdown(GRACE).await;
                    Ok(())
                })
            },
            "stopped during its start",
        ),
        (|| app().on_start(async |_| Err("no database".into())), "no database"),
    ];
    for (make, reason) in programs {
        let error = soon(App::start(places[0].config(), make)).await.err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn a_dropped_start_stops_its_node() {
    let (sender, hooked) = oneshot::channel();
    let hook = async |node| {
        drop(sender.send(node));
        pending().await
    };
    let node = tokio::select! {
        started = App::start_temporary(|| app().on_start(hook)) => panic!("{:?}", started.err()),
        Ok(node) = hooked => node,
    };
    soon(App::ended(&node)).await.unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shutdown_outlives_the_route_that_awaits_it() {
    let (places, _kept) = files(1);
    let stop = async |node: Data<Node>| {
        node.shutdown(GRACE).await;
        "stopped"
    };
    let node = App::start(places[0].config(), move || app().get("/", stop)).await.unwrap();
    let _cut_off = http::get(places[0].app.unwrap(), "/");
    soon(App::ended(&node)).await.unwrap();
}

#[test]
fn a_shutdown_outlives_the_runtime_that_began_it() {
    let node = in_task(App::start_temporary(app)).unwrap();
    let stopping = node.clone();
    in_task(async move { stopping.shutdown(GRACE).now_or_never() });
    in_task(async move { soon(App::ended(&node)).await.unwrap() });
}

/// Begins an answer, and ends it with a write to an entity when the node stops.
async fn answer_at_the_stop(node: Node, listener: std::net::TcpListener) -> io::Result<()> {
    let (stream, _) = tokio::net::TcpListener::from_std(listener)?.accept().await?;
    stream.writable().await?;
    stream.try_write(b"count ")?;
    node.stopping().await;
    let count = add(node).await;
    stream.try_write(count.to_string().as_bytes()).map(drop)
}

#[tokio::test]
#[ignore = "slow"]
async fn a_server_of_the_program_finishes_its_requests_whether_or_not_it_returns() {
    for returns in [true, false] {
        let (places, _kept) = files(1);
        let make = move || {
            app().serve(async move |node, listener| {
                answer_at_the_stop(node, listener).await?;
                if !returns {
                    pending::<()>().await;
                }
                Ok(())
            })
        };
        let node = App::start(places[0].config(), make).await.unwrap();
        add(node.clone()).await;
        let mut client = http::send_raw(places[0].app.unwrap(), "").unwrap();
        client.read_exact(&mut [0; 6]).unwrap();
        soon(node.shutdown(GRACE)).await;
        assert_eq!(io::read_to_string(client).unwrap(), "2");
        soon(App::ended(&node)).await.unwrap();
    }
}

#[tokio::test]
async fn a_failed_listener_is_reported() {
    let (places, _kept) = files(1);
    let node =
        App::start(places[0].config(), || app().serve(async |_, _| Err("broken".into()))).await.unwrap();
    assert_eq!(soon(App::ended(&node)).await.unwrap_err().to_string(), "listen.app: cannot serve: broken");
    soon(node.shutdown(GRACE)).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_hang_is_reported_and_the_process_stays() {
    let make = || app().kinds(|kinds| kinds.with_blocking_limit(Duration::from_secs(1)));
    let node = App::start_temporary(make).await.unwrap();
    tokio::spawn(node.entities_of::<Counter>().unwrap().get("a").hang().deadline(TIMEOUT));
    let error = soon(App::ended(&node)).await.unwrap_err().to_string();
    assert!(error.starts_with("restart this process"), "{error}");
}
