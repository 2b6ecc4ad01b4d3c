//! The life of one socket on a simulated node: its handshake, its limits, its close codes, and the end of its actor.

use std::time::Duration;

use serde_json::Value;
use synod::sim::SimCluster;
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::sockets::{SimSocket, SimSocketEnd, Socket, Upgrade};
use tokio::time::{sleep, timeout};

use crate::harness::{SECOND, metric, open, run, settled};
use crate::session_program::{Order, TOKEN_LIFETIME, app, app_with_printer, has_sessions};

fn on_one_node(test: impl AsyncFnOnce(SimCluster, Node)) {
    run(1, &["n1"], app, async |cluster: SimCluster| {
        let node = cluster.node("n1").await;
        test(cluster, node).await;
    });
}

/// A masked frame with this first byte, and at most 125 bytes of payload.
pub(crate) fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let mut bytes = vec![first, 0x80 | u8::try_from(payload.len()).unwrap(), 1, 2, 3, 4];
    bytes.extend(payload.iter().zip([1_u8, 2, 3, 4].into_iter().cycle()).map(|(byte, mask)| byte ^ mask));
    bytes
}

pub(crate) fn text(order: &Order) -> Vec<u8> {
    frame(0x81, &serde_json::to_vec(order).unwrap())
}

fn echo(text: &str) -> Order {
    Order::Echo(text.to_owned())
}

async fn end_of(socket: &mut SimSocket) -> SimSocketEnd {
    timeout(5 * SECOND, socket.closed()).await.expect("the socket stays open")
}

async fn assert_works(socket: &mut SimSocket) {
    socket.send(&echo("alive"));
    assert_eq!(socket.receive::<String>().await.unwrap(), "alive");
}

async fn assert_nothing_is_left(node: &Node) {
    sleep(SECOND).await;
    assert!(!has_sessions(node));
    assert_eq!([metric(node, "synod_app_sockets"), metric(node, "synod_app_socket_queue_bytes")], [0, 0]);
}

#[derive(Clone)]
struct Shouter(Socket);

#[actor("shouter")]
impl Shouter {
    pub(crate) fn shout(&self, text: String) {
        self.0.send(&text.to_uppercase());
    }

    pub(crate) fn repeat(&self, text: String, times: u8) {
        self.0.send(&text.repeat(times.into()));
    }
}

fn shouting_app() -> App {
    App::new("shouts")
        .get("/shout", async |upgrade: Upgrade| {
            let shouter = Shouter(upgrade.socket());
            upgrade.accept(shouter, ShouterRef::shout).await
        })
        .get("/repeat", async |upgrade: Upgrade| {
            let shouter = Shouter(upgrade.socket());
            upgrade.accept(shouter, |it: &ShouterRef, text: String| it.repeat(text, 2)).await
        })
}

#[test]
fn a_method_with_a_string_or_a_closure_takes_the_messages() {
    run(1, &["n1"], shouting_app, async |cluster: SimCluster| {
        for (path, answer) in [("/shout", "HO"), ("/repeat", "hoho")] {
            let mut socket = open(&cluster, "n1", path).await;
            socket.send(&"ho");
            assert_eq!(socket.receive::<String>().await.unwrap(), answer);
        }
    });
}

#[test]
fn only_an_upgrade_from_an_allowed_page_is_accepted() {
    on_one_node(async |_, node| {
        let client = SimClient::of(&node).with_header("host", "shop.test");
        for (path, headers, status) in [
            ("/session", &[("origin", "http://shop.test")][..], 101),
            ("/session", &[("origin", "https://shop.test")], 101),
            ("/session", &[("connection", "keep-alive, Upgrade")], 101),
            ("/session", &[("origin", "https://proxied.test"), ("sec-fetch-site", "same-origin")], 101),
            ("/small", &[("origin", "https://friend.test"), ("sec-fetch-site", "cross-site")], 101),
            ("/session", &[("origin", "https://friend.test")], 403),
            ("/session", &[("origin", "http://shop.test:81")], 403),
            ("/session", &[("origin", "null")], 403),
            ("/session", &[("origin", "http://shop.test"), ("sec-fetch-site", "cross-site")], 403),
            ("/user/reader", &[], 403),
            ("/session", &[("sec-websocket-version", "8")], 426),
            ("/session", &[("upgrade", "h2c")], 426),
            ("/session", &[("connection", "close")], 426),
            ("/session", &[("sec-websocket-key", "c2hvcnQ=")], 400),
        ] {
            let client = headers.iter().fold(client.clone(), |it, (name, value)| it.with_header(name, value));
            let answer = client.socket(path).await.map_or_else(|refusal| refusal.code, |_| 101);
            assert_eq!(answer, status, "{path} {headers:?}");
        }
        let plain = client.get("/session").await.unwrap();
        assert_eq!((plain.status(), plain.header("sec-websocket-version")), (426, Some("13")));
        assert_nothing_is_left(&node).await;
    });
}

#[test]
fn messages_reach_the_actor_in_order_and_at_their_rate() {
    on_one_node(async |cluster, node| {
        let mut socket = open(&cluster, "n1", "/session").await;
        let texts: Vec<String> = (0..140).map(|number| number.to_string()).collect();
        texts.iter().for_each(|it| socket.send(&echo(it)));
        let first = settled(&mut socket).await;
        assert!((99..=102).contains(&first.len()), "a burst and one second have {} messages", first.len());
        assert_eq!(Value::from([first, settled(&mut socket).await].concat()), json!(texts));

        // A ping lies between two halves of a character, and each byte comes alone.
        let fragments =
            [frame(0x01, b"{\"Echo\":\"\xC3"), frame(0x89, b"?"), frame(0x00, b""), frame(0x80, b"\xA9\"}")];
        fragments.concat().chunks(1).for_each(|byte| socket.send_bytes(byte));
        let largest = "x".repeat((64 << 10) - r#"{"Echo":""}"#.len());
        socket.send(&echo(&largest));
        assert_eq!(settled(&mut socket).await, [json!("é"), json!(largest)]);
        assert_eq!(node.statuses().await["sockets"], json!({ "open": 1, "queue_bytes": 0 }));
        assert_eq!(socket.close().await.code, 1000);
        assert_nothing_is_left(&node).await;
        assert_eq!(metric(&node, r#"synod_app_socket_closes_total{code="client"}"#), 1);
    });
}

#[test]
fn a_client_that_stays_above_its_rate_is_closed_and_its_backlog_dropped() {
    on_one_node(async |cluster, node| {
        let mut socket = open(&cluster, "n1", "/session").await;
        (0..2_000).for_each(|_| socket.send(&echo("")));
        sleep(9 * SECOND).await;
        assert_eq!(metric(&node, "synod_app_sockets"), 1);
        let end = end_of(&mut socket).await;
        assert!(end.code == 1013 && end.reason.contains("50 messages a second"), "{end}");
        assert!(metric(&node, "synod_app_socket_throttled_total") > 400);
        assert_nothing_is_left(&node).await;
    });
}

#[test]
fn a_fault_closes_only_its_socket_with_a_code_and_a_cause() {
    on_one_node(async |cluster, node| {
        let mut bystander = open(&cluster, "n1", "/small").await;
        for (bytes, code, cause) in [
            (frame(0xC1, b"1"), 1002, "reserved bit"),
            (frame(0x83, b""), 1002, "reserved opcode"),
            (frame(0x80, b"1"), 1002, "continues no message"),
            ([frame(0x01, b"1"), frame(0x81, b"2")].concat(), 1002, "before the previous"),
            (frame(0x09, b""), 1002, "control frame"),
            (vec![0x89, 0xFE, 0, 126, 1, 2, 3, 4], 1002, "control frame"),
            (vec![0x81, 0xFE, 0, 5, 1, 2, 3, 4], 1002, "malformed length"),
            (vec![0x81, 1, b'1'], 1002, "mask"),
            (frame(0x88, b"\x03"), 1002, "no valid code"),
            (frame(0x88, &1005_u16.to_be_bytes()), 1002, "no valid code"),
            (frame(0x82, b"1"), 1003, "binary"),
            (frame(0x81, b"{\"Shout\":1}"), 1007, "unknown variant `Shout`"),
            (frame(0x01, b"\"\xF4\x90"), 1007, "UTF-8"),
            (frame(0x81, b"\"\xC3"), 1007, "UTF-8"),
            (frame(0x88, b"\x03\xE8\xFF"), 1007, "UTF-8"),
            // Only the head of a gigabyte arrives.
            (vec![0x81, 0xFF, 0, 0, 0, 0, 0x40, 0, 0, 0, 1, 2, 3, 4], 1009, "100 bytes"),
            ([frame(0x01, &[b' '; 60]), frame(0x80, &[b' '; 41])].concat(), 1009, "100 bytes"),
            ([frame(0x01, b""), frame(0x00, b"").repeat(100)].concat(), 1009, "fragments"),
            (text(&Order::Panic), 1011, "actor has failed"),
            (text(&Order::Fail(AskError::unknown(Cause::Decode))), 1011, "unknown"),
            (text(&Order::Fail(AskError::unknown(Cause::Timeout))), 1013, "unknown"),
            (text(&Order::Close(1006)), 1011, "éé"),
            (text(&Order::Close(4000)), 4000, "éé"),
            (frame(0x88, b"\x0F\xA1done"), 4001, "done"),
        ] {
            let mut socket = open(&cluster, "n1", "/small").await;
            socket.send(&echo("before"));
            socket.send_bytes(&bytes);
            socket.send(&echo("after"));
            sleep(Duration::from_millis(50)).await;
            let messages = socket.received();
            assert!(messages[0] == "before" && !messages.contains(&json!("after")), "{cause}: {messages:?}");
            let end = end_of(&mut socket).await;
            assert!(end.code == code && end.reason.contains(cause), "{code} {cause}: {end}");
        }
        assert_works(&mut bystander).await;
        drop(bystander);
        assert_nothing_is_left(&node).await;
        assert_eq!(metric(&node, r#"synod_app_socket_closes_total{code="1009"}"#), 3);
    });
}

#[test]
fn an_actor_and_its_socket_end_together_whatever_befalls_the_handler() {
    on_one_node(async |cluster, node| {
        let mut socket = open(&cluster, "n1", "/one-answer").await;
        socket.send(&21);
        socket.send(&22);
        assert_eq!(settled(&mut socket).await, [json!("hello"), json!(42)]);
        assert_eq!(end_of(&mut socket).await.code, 1000);

        let client = SimClient::of(&node);
        for path in ["/mishap/before-accept", "/mishap/during-accept", "/mishap/after-accept"] {
            assert_eq!(client.socket(path).await.unwrap_err().code, 400, "{path}");
        }
        assert!(timeout(SECOND / 10, client.socket("/mishap/slow")).await.is_err());
        sleep(SECOND).await;
        assert_nothing_is_left(&node).await;
    });
}

#[test]
fn a_slow_client_is_closed_unless_its_sender_waits() {
    on_one_node(async |cluster, node| {
        let mut slow = open(&cluster, "n1", "/small").await;
        let mut quick = open(&cluster, "n1", "/small").await;
        let mut paced = open(&cluster, "n1", "/small").await;
        slow.stall();
        paced.stall();
        for _ in 0..3 {
            slow.send(&Order::Flood { count: 5, bytes: 1_000 });
            quick.send(&Order::Flood { count: 5, bytes: 1_000 });
            paced.send(&Order::Pace { count: 5, bytes: 1_000 });
        }
        quick.send(&Order::Flood { count: 1, bytes: 40_000 });
        assert_eq!(settled(&mut quick).await.len(), 16, "one message may be larger than the queue");
        assert!((1..5_000).contains(&metric(&node, "synod_app_socket_queue_bytes")));
        slow.resume();
        paced.resume();
        assert_eq!(settled(&mut paced).await.len(), 15);
        assert_eq!(end_of(&mut slow).await.code, 1013);
        assert_eq!(metric(&node, "synod_app_socket_overflows_total"), 1);
        assert!(!format!("{:?}", node.problems().await).contains("slow clients"));
    });
}

#[test]
fn the_budget_of_the_node_closes_the_slowest_and_is_reported() {
    on_one_node(async |cluster, node| {
        let mut slow = open(&cluster, "n1", "/tight").await;
        let mut quick = open(&cluster, "n1", "/tight").await;
        slow.stall();
        for _ in 0..12 {
            slow.send(&Order::Flood { count: 1, bytes: 20_000 });
            quick.send(&Order::Flood { count: 1, bytes: 20_000 });
        }
        assert_eq!(settled(&mut quick).await.len(), 12);
        assert!(format!("{:?}", node.problems().await).contains("slow clients"));
        slow.resume();
        assert_eq!(end_of(&mut slow).await.code, 1013);

        let mut stalled = Vec::new();
        for _ in 0..4 {
            let socket = open(&cluster, "n1", "/tight").await;
            socket.stall();
            socket.send(&Order::Flood { count: 1, bytes: 70_000 });
            stalled.push(socket);
        }
        sleep(SECOND).await;
        let queued = metric(&node, "synod_app_socket_queue_bytes");
        assert!((140_000..=200_000).contains(&queued), "single large messages hold {queued} bytes");
    });
}

#[test]
fn a_socket_counts_towards_its_callers_share_and_ends_with_its_token() {
    run(1, &["n1"], app_with_printer, async |cluster: SimCluster| {
        sleep(3 * SECOND).await;
        let mut hog = open(&cluster, "n1", "/user/hog").await;
        let mut ann = open(&cluster, "n1", "/user/ann").await;
        hog.send(&Order::Print("1".to_owned()));
        hog.send(&Order::Print("2".to_owned()));
        assert_eq!(settled(&mut hog).await, [true, false]);
        ann.send(&Order::Print("3".to_owned()));
        assert_eq!(settled(&mut ann).await, [true]);
        assert_eq!(timeout(TOKEN_LIFETIME, ann.closed()).await.unwrap().code, 4401);
        assert_nothing_is_left(&cluster.node("n1").await).await;
    });
}

#[test]
fn a_node_that_stops_lets_each_actor_say_goodbye_and_a_killed_one_does_not() {
    on_one_node(async |cluster, _| {
        let mut broken = open(&cluster, "n1", "/session").await;
        cluster.kill("n1");
        assert_eq!(end_of(&mut broken).await.code, 1006);
        cluster.restart("n1");
        let node = cluster.node("n1").await;
        let mut sockets = Vec::new();
        for _ in 0..10 {
            sockets.push(open(&cluster, "n1", "/session").await);
        }
        sockets[0].send(&Order::Sleep { seconds: 1 });
        node.announce_shutdown();
        assert_eq!(SimClient::of(&node).socket("/session").await.unwrap_err().code, 503);
        assert_eq!(SimClient::of(&node).get("/session").await.unwrap().status(), 503);
        sleep(SECOND).await;
        assert!((1..10).contains(&metric(&node, "synod_app_sockets")), "the clients do not leave at once");
        node.shutdown(SECOND).await;
        for mut socket in sockets {
            assert_eq!(socket.receive::<String>().await.unwrap(), "bye");
            assert_eq!(socket.receive::<String>().await.unwrap_err().code, 1012);
        }
    });
}

#[test]
#[ignore = "slow"]
fn pings_find_a_silent_client_and_spare_one_that_waits_for_a_slow_handler() {
    on_one_node(async |cluster, node| {
        let mut idle = open(&cluster, "n1", "/session").await;
        let mut silent = open(&cluster, "n1", "/session").await;
        let mut waiting = open(&cluster, "n1", "/session").await;
        let mut stuck = open(&cluster, "n1", "/session").await;
        let jammed = open(&cluster, "n1", "/session").await;
        silent.stall();
        jammed.stall();
        jammed.send(&Order::Echo("never read".to_owned()));
        jammed.send(&Order::Close(4000));
        waiting.send(&Order::Sleep { seconds: 55 });
        waiting.send(&echo("late"));
        stuck.send(&Order::Sleep { seconds: 10_000 });
        sleep(65 * SECOND).await;
        silent.resume();
        assert_eq!([end_of(&mut silent).await.code, end_of(&mut stuck).await.code], [1001, 1011]);
        assert_eq!(waiting.received(), ["late"]);
        assert_works(&mut waiting).await;
        assert_works(&mut idle).await;
        drop((idle, waiting));
        sleep(30 * SECOND).await;
        assert_nothing_is_left(&node).await;
    });
}
