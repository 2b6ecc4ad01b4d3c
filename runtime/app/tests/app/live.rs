//! Live reads from the program's own routes, on a simulated node.

use std::time::Duration;

use futures_util::future::join;
use futures_util::{FutureExt, StreamExt};
use synod::services::entities::{Collection, LiveReadError};
use synod::sim::SimCluster;
use synod_app::actix_web::{HttpMessage, HttpRequest};
use synod_app::internal::{EventRead, EventStream, ReadFailure, TokenEnd};
use synod_app::prelude::*;
use synod_app::{LiveEvents, SimClient};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const BIDS: Collection<u32, ()> = Collection::new("bids");

#[derive(Default, Serialize, Deserialize)]
struct Lot(u32);

#[entity("lot")]
impl Lot {
    fn apply(&mut self, cents: u32) {
        self.0 = cents;
    }

    pub(crate) fn bid(lot: &mut Live<Self>, cents: u32) {
        lot.persist(cents);
        BIDS.put(lot, cents, ());
    }

    pub(crate) fn price(&self) -> u32 {
        self.0
    }

    pub(crate) fn is_unsold(&self) -> bool {
        self.0 == 0
    }

    pub(crate) fn bids(lot: &Live<Self>) -> Vec<u32> {
        BIDS.range(..).page(lot, 2).rows.into_iter().map(|(cents, ())| cents).collect()
    }
}

fn lot(node: &Node) -> LotRef {
    node.entities_of::<Lot>().unwrap().get("vase")
}

fn app() -> App {
    App::new("lots")
        .entity::<Lot>()
        .entity_options(EntityOptions { shards: 1, ..EntityOptions::default() })
        .get("/price", async |node: Data<Node>| LiveEvents::of(lot(&node).price().live()))
        .get("/bids/{name}", async |node: Data<Node>, name: Path<String>| {
            LiveEvents::named().with(&name, lot(&node).bids().follow())
        })
        .get("/guarded", async |node: Data<Node>| {
            let ticket = node.entities_of::<Lot>().unwrap().get("ticket");
            LiveEvents::of(lot(&node).price().live()).only_while(ticket.is_unsold().live())
        })
        .get("/short", async |node: Data<Node>, request: HttpRequest| {
            request.extensions_mut().insert(TokenEnd(sleep(SECOND).boxed_local().shared()));
            LiveEvents::of(lot(&node).price().live())
        })
}

fn run(test: impl AsyncFnOnce(Node, SimClient)) {
    SimCluster::run(
        1,
        &["n1"],
        |boot| app().start_simulated(boot, ""),
        async |cluster: SimCluster| {
            cluster.simulation().limit(7_200 * SECOND);
            let node = cluster.node("n1").await;
            sleep(5 * SECOND).await;
            test(node.clone(), SimClient::of(&node)).await;
        },
    );
}

fn values<'a>(events: &'a str, field: &str) -> Vec<&'a str> {
    events.lines().filter_map(|line| line.strip_prefix(field)?.strip_prefix(": ")).collect()
}

#[test]
fn a_route_sends_answers_until_its_token_ends_or_its_node_stops() {
    run(async |node, client| {
        assert_eq!(client.request("HEAD", "/price", b"").await.unwrap().status(), 200);
        assert_eq!(client.get("/bids/end").await.unwrap().status(), 400);
        let bids = async {
            sleep(2 * SECOND).await;
            lot(&node).bid(1).await.unwrap();
            sleep(SECOND).await;
            node.announce_shutdown();
            lot(&node).bid(2).await.unwrap();
        };
        let ((long, short), ()) = join(join(client.get("/price"), client.get("/short")), bids).await;
        assert_eq!(long.unwrap().text(), "retry: 1000\n\ndata: 0\n\ndata: 1\n\n");
        let short = short.unwrap();
        assert!(matches!(values(&short.text(), "data")[..], ["0", end] if end.contains("invalid_token")));
    });
}

#[test]
fn a_right_that_another_entity_withdraws_ends_a_read_and_refuses_the_next() {
    run(async |node, client| {
        let bids = async {
            for (id, cents) in [("vase", 1), ("ticket", 1), ("vase", 2)] {
                sleep(SECOND).await;
                node.entities_of::<Lot>().unwrap().get(id).bid(cents).await.unwrap();
            }
        };
        let (open, ()) = join(client.get("/guarded"), bids).await;
        let (open, next) = (open.unwrap(), client.get("/guarded").await.unwrap());
        assert!(matches!(values(&open.text(), "data")[..], ["0", "1", end] if end.contains("403")));
        assert!(matches!(values(&next.text(), "data")[..], [end] if end.contains("403")));
        assert_eq!(values(&next.text(), "retry"), ["1000", "30000"]);
    });
}

#[test]
fn a_follower_misses_nothing_after_its_host_has_forgotten_it() {
    reconnect_after(15 * SECOND);
}

#[test]
#[ignore = "long: simulates an hour"]
fn a_follower_misses_nothing_after_an_hour() {
    reconnect_after(3_600 * SECOND);
}

fn reconnect_after(pause: Duration) {
    run(async |node, client| {
        lot(&node).bid(1).await.unwrap();
        let first = client.get("/bids/bids").await.unwrap();
        for cents in 2..5 {
            lot(&node).bid(cents).await.unwrap();
        }
        sleep(pause).await;
        let again =
            client.with_header("last-event-id", values(&first.text(), "id")[0]).get("/bids/bids").await;
        assert_eq!(values(&again.unwrap().text(), "data"), ["[2,3]", "[4]"]);
    });
}

#[test]
fn a_quiet_stream_has_keep_alives_and_a_passing_failure_closes_it_after_the_other_answers() {
    run(async |node, _| {
        let named = |name: &str, read| EventRead { name: Some(name.to_owned()), read, error_status: 400 };
        let price = || named("a", Ok(lot(&node).price().live().into()));
        let quiet: Vec<Bytes> = EventStream::new(vec![price()], None, "").skip(2).take(2).collect().await;
        assert_eq!(quiet, [":\n\n"; 2]);
        let failed = named("b", Err(ReadFailure { status: 503, cause: "no_keys", error: json!("") }));
        let chunks: Vec<Bytes> = EventStream::new(vec![price(), failed], Some(b"b=r01"), "").collect().await;
        let events = String::from_utf8(chunks.concat()).unwrap();
        assert_eq!(values(&events, "event"), ["end", "a"]);
        assert_eq!([values(&events, "retry"), values(&events, "id")], [["1000"], ["b=r01"]]);
        let old_host = named("b", Err(LiveReadError::Unsupported.into()));
        assert!(EventStream::new(vec![price(), old_host], None, "").take(9).count().await < 9);
    });
}
