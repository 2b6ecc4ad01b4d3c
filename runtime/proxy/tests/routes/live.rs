//! Live reads as server-sent events, alone and on a shared connection.

use std::time::{Duration, UNIX_EPOCH};

use futures_util::{FutureExt, StreamExt};
use serde_json::{Value, json};
use synod::prelude::*;
use synod::services::entities::{Collection, Principal};
use synod::sim::SimCluster;
use synod_app::App;
use synod_app::internal::{EventRead, EventStream, ReadFailure};
use synod_testkit::eventually;

use super::gateway::{Gateway, completed, run_with};
use super::identity::{SECRET, with_secret};
use crate::data_path::harness::{Wire, assert_has};

const LINES: Collection<u32, String> = Collection::new("lines");

#[derive(Default, Serialize, Deserialize)]
struct Chat(u32);

#[entity("chat", clients)]
impl Chat {
    fn apply(&mut self, (): ()) {
        self.0 += 1;
    }

    pub(crate) fn say(chat: &mut Live<Self>, text: String) {
        chat.persist(());
        let number = chat.0;
        LINES.put(chat, number, text);
    }

    pub(crate) fn count(&self) -> Result<u32, String> {
        if self.0 < 2 { Ok(self.0) } else { Err("closed".to_owned()) }
    }

    pub(crate) fn lines(chat: &Live<Self>) -> Vec<String> {
        LINES.range(..).page(chat, 2).rows.into_iter().map(|(_, text)| text).collect()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Mirror;

#[entity("mirror", gateway)]
impl Mirror {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn face(&self, #[caller] caller: Principal) -> String {
        caller.subject().to_owned()
    }

    pub(crate) fn width(&self) -> u32 {
        7
    }
}

const ROUTES: &str = r#"
route = [
  { name = "say", path = "/say/{id}", to = { entity = "chat", id = "{id}", message = "chat.Say" } },
  { name = "shout", path = "/shout", to = { entity = "chat", id = "ann", message = "chat.Say", arguments = { text = "!" } } },
  { name = "writes", path = "/writes", to = { entity = "chat", id = "ann", message = "chat.Say", arguments = { text = "!" }, live = true } },
  { name = "count", path = "/count/{id}", max_concurrent = 1, to = { entity = "chat", id = "{id}", message = "chat.Count", live = true, error_status = 409 } },
  { name = "lines", path = "/lines/{id}", to = { entity = "chat", id = "{id}", message = "chat.Lines", live = true, follow = true } },
  { name = "closed", path = "/closed", to = { entity = "closed", id = "1", message = "chat.Count", live = true } },
  { name = "own", path = "/own", auth = "token", rate_limit = { requests = 1, per = "1h" }, to = { entity = "chat", id = "{client}", message = "chat.Count", live = true } },
  { name = "jwt", path = "/jwt", auth = "jwt.a", to = { entity = "chat", id = "{claim.sub}", message = "chat.Count", live = true } },
  { name = "face", path = "/face", auth = "token", to = { entity = "mirror", id = "1", message = "mirror.Face", live = true } },
  { name = "width", path = "/width", auth = "token", to = { entity = "mirror", id = "1", message = "mirror.Width", live = true } },
  { name = "live", path = "/live", cors = { origins = ["*"] }, to.live_reads = true },
  { name = "members", path = "/members", auth = "token", to.live_reads = true },
]
[jwt.a]
issuer = "login"
audience = "shop"
leeway = "0s"
"#;

/// A client like a browser's `EventSource`. With HTTP/1.0 the body has no chunks.
pub(super) struct Source {
    pub(super) wire: Wire,
    last_id: String,
}

impl Source {
    pub(super) async fn open(gateway: &Gateway, path: &str, header: &str) -> Self {
        let head = format!("GET {path} HTTP/1.0\r\naccept: text/event-stream\r\n{header}");
        let mut wire = Wire::connect(gateway.address, &format!("{}\r\n\r\n", head.trim_end())).await;
        assert_has(&wire.head().await, &["200 OK", "content-type: text/event-stream", "no-store"]);
        Self { wire, last_id: String::new() }
    }

    /// The name and data of the next event.
    pub(super) async fn next(&mut self) -> (String, Value) {
        for _ in 0..3 {
            let block = self.wire.until("\n\n").await;
            let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name));
            self.last_id = field("id: ").unwrap_or(&self.last_id).to_owned();
            if let Some(data) = field("data: ") {
                return (field("event: ").unwrap_or("message").to_owned(), data.parse().unwrap());
            }
        }
        panic!("only keep-alives come");
    }

    /// The next events by read. An end is shown as its status and cause.
    pub(super) async fn take(&mut self, count: usize) -> Value {
        let mut events = json!({});
        for _ in 0..count {
            match self.next().await {
                (name, end) if name == "end" => {
                    events[end["read"].as_str().unwrap_or("end")] = json!([end["status"], end["cause"]]);
                }
                (name, data) => events[name] = data,
            }
        }
        events
    }
}

pub(super) fn routes() -> String {
    format!("{ROUTES}secret = '{SECRET}'")
}

pub(super) fn with_chats(test: impl AsyncFnOnce(&Gateway)) {
    run_with("workers = 2\nshutdown_timeout_ms = 600000", &["a"], async |gateway| {
        let kinds = Kinds::default().entity::<Chat>().entity::<Mirror>().with::<Chat, ChatApi>("closed");
        gateway
            .node
            .host_entities(["a"], kinds, EntityOptions { shards: 1, ..EntityOptions::default() })
            .await
            .unwrap();
        gateway.force(&routes()).await;
        eventually("rows can be written", async || {
            gateway.post("/say/x", &[], r#"{"text":""}"#).await.status == 200
        })
        .await;
        test(gateway).await;
    });
}

async fn say(gateway: &Gateway, id: &str, text: &str) {
    assert_eq!(
        gateway.post(&format!("/say/{id}"), &[], &json!({ "text": text }).to_string()).await.status,
        200
    );
}

#[test]
fn a_live_route_sends_each_answer_until_an_err_and_holds_no_permit() {
    with_chats(async |gateway| {
        let mut source = Source::open(gateway, "/count/1", "").await;
        assert_eq!(source.take(1).await, json!({ "message": 0 }));
        say(gateway, "1", "a").await;
        assert_eq!(source.next().await.1, 1);
        for accept in ["accept: */*", "accept: application/json, Text/Event-Stream; Q=0.0"] {
            assert_eq!(gateway.send("GET /count/1", &[accept]).await.json, 1);
        }
        say(gateway, "1", "b").await;
        assert_eq!(
            source.next().await.1,
            json!({ "read": null, "status": 409, "cause": "refused", "error": "closed" })
        );
        assert_eq!(source.wire.rest().await, "retry: 30000\n\n");
        Source::open(gateway, "/count/2", "").await.next().await;
        eventually("a client that left has no read", async || {
            gateway.metric("synod_live_readers") == Some(0)
        })
        .await;
    });
}

#[test]
fn the_last_id_resumes_all_followers_of_a_connection() {
    with_chats(async |gateway| {
        let (path, long) = ("/live?a=/lines/1&ab=%2Flines%2F2", "\n\nevent: end\r".repeat(200));
        let mut source = Source::open(gateway, path, "").await;
        assert_eq!(source.take(2).await, json!({ "a": [], "ab": [] }));
        for (id, name) in [("2", "ab"), ("2", "ab"), ("1", "a")] {
            say(gateway, id, &long).await;
            assert_eq!(source.take(1).await, json!({ name: [long] }));
        }
        say(gateway, "1", "one").await;
        say(gateway, "2", "two").await;
        let (header, query) =
            (format!("last-event-id: {}", source.last_id), source.last_id.replace('&', "%26"));
        for (query, header) in [("a=start", header.as_str()), (&query, "")] {
            let mut source = Source::open(gateway, &format!("{path}&last_event_id={query}"), header).await;
            assert_eq!(source.take(2).await, json!({ "a": ["one"], "ab": ["two"] }));
        }
        let mut source = Source::open(gateway, "/lines/2", "").await;
        assert_eq!(source.next().await.1, json!([long, long]));
        let mut source =
            Source::open(gateway, "/lines/2", &format!("last-event-id: {}", source.last_id)).await;
        assert_eq!(source.next().await.1, json!(["two"]));
        let mut source = Source::open(gateway, "/lines/2", "last-event-id: 7").await;
        assert_eq!(source.take(1).await, json!({ "end": [400, "bad_value"] }));
    });
}

#[test]
fn each_read_of_a_connection_passes_its_own_route() {
    with_chats(async |gateway| {
        let path = "/live?a=/count/ann&b=/own&c=/shout&d=/writes&e=/live&f=/count/../own&g=count&h=/closed";
        let mut source = Source::open(gateway, path, "").await;
        let expected = json!({
            "a": 0, "b": [401, "no_token"], "c": [404, "no_route"], "d": [502, "not_read_only"],
            "e": [404, "no_route"], "f": [401, "no_token"], "g": [400, "bad_path"], "h": [502, "denied"],
        });
        assert_eq!(source.take(8).await, expected);
        say(gateway, "ann", "hello").await;
        assert_eq!(source.take(1).await, json!({ "a": 1 }));
        for (path, header, expected) in [
            ("/members?a=/own", "authorization: Bearer ann", json!(1)),
            ("/live?a=/own", "authorization: Bearer bob", json!(0)),
            ("/live?a=/own", "authorization: Bearer ann", json!([429, "rate_limited"])),
            ("/live?a=/own", "authorization: Bearer reader", json!([403, "forbidden"])),
            ("/live?a=/count/1", "origin: https://other.test", json!([403, "origin_refused"])),
        ] {
            assert_eq!(Source::open(gateway, path, header).await.take(1).await["a"], expected, "{header}");
        }
        let many = Vec::from_iter((0..101).map(|it| format!("{it}=/count/1"))).join("&");
        for query in ["", "end=/count/1", "a=/count/1&a=/count/2", "a%0Ab=/count/1", &many] {
            assert_eq!(
                gateway.send(&format!("GET /live?{query}"), &[]).await.error(),
                "400 bad_value not_executed"
            );
        }
        for (old, new, reason) in [
            ("live = true, follow", "follow", "follow needs live"),
            ("to.live_reads", "to.live", "live needs an entity"),
            ("follow", "live_reads", "a target of its own"),
            ("follow = true", "tail = 1", "tail needs follow"),
        ] {
            assert_has(
                &gateway.store(&completed(&routes().replace(old, new))).await.unwrap_err().to_string(),
                &[reason],
            );
        }
    });
}

#[test]
fn a_route_with_a_tail_begins_with_the_last_rows_unless_the_client_has_an_id() {
    with_chats(async |gateway| {
        gateway.force(&routes().replace("follow = true", "follow = true, tail = 1")).await;
        // So many names make a packed id.
        let name = |number| format!("lines-of-the-chat-with-the-number-{number}");
        let reads = Vec::from_iter((0..100).map(|it| format!("{}=/lines/1", name(it)))).join("&");
        let mut many = Source::open(gateway, &format!("/live?{reads}"), "").await;
        many.take(100).await;
        assert!(many.last_id.starts_with('~'), "{}", many.last_id);
        let mut single = Source::open(gateway, "/lines/1", "").await;
        assert_eq!(single.next().await.1, json!([]));
        say(gateway, "1", "one").await;
        say(gateway, "1", "two").await;
        for (path, id, expected) in [
            ("/lines/1".to_owned(), "", json!(["two"])),
            ("/lines/1".to_owned(), single.last_id.as_str(), json!(["one", "two"])),
            (format!("/live?{}=/lines/1", name(7)), many.last_id.as_str(), json!(["one", "two"])),
        ] {
            let header = if id.is_empty() { String::new() } else { format!("last-event-id: {id}") };
            assert_eq!(Source::open(gateway, &path, &header).await.next().await.1, expected, "{path} {id}");
        }
    });
}

#[test]
fn a_read_that_is_opened_again_counts_once() {
    with_chats(async |gateway| {
        let limit = "rate_limit = { requests = 6, per = '1h' }";
        gateway.force(&routes().replace("max_concurrent = 1", limit)).await;
        // They count as 3, 1, 1 and 1 requests.
        for (rows, refused) in [(0..3, 0), (1..4, 0), (2..5, 0), (2..4, 0), (2..4, 2), (5..6, 1)] {
            let reads = Vec::from_iter(rows.clone().map(|it| format!("r{it}=/count/{it}")));
            let mut source = Source::open(gateway, &format!("/live?{}", reads.join("&")), "").await;
            let events = source.take(reads.len()).await.to_string();
            assert_eq!(events.matches("rate_limited").count(), refused, "{rows:?}: {events}");
        }
    });
}

#[test]
fn a_cache_keeps_the_json_of_a_live_route_apart_from_its_events() {
    with_chats(async |gateway| {
        let rules = "cors.origins = ['https://a.test'], response_headers.set.cache-control = 'max-age=9'";
        gateway.force(&routes().replace("max_concurrent = 1", rules)).await;
        for (line, vary) in [
            ("GET /count/1", Some("Origin, Accept")),
            ("HEAD /lines/1", Some("Accept")),
            ("GET /own", Some("Accept")),
            ("POST /shout", None),
        ] {
            assert_eq!(gateway.send(line, &[]).await.header("vary"), vary, "{line}");
        }
        assert_eq!(gateway.send("GET /count/1", &[]).await.header("cache-control"), Some("max-age=9"));
        let request = "GET /count/1 HTTP/1.0\r\naccept: text/event-stream\r\n\r\n";
        assert_has(&Wire::connect(gateway.address, request).await.head().await, &["no-store", "Accept"]);
    });
}

#[test]
fn callers_share_a_question_unless_its_method_takes_them() {
    with_chats(async |gateway| {
        let mut sources = Vec::new();
        for user in ["ann", "bob", "ann"] {
            let mut source =
                Source::open(gateway, "/live?a=/face&b=/width", &format!("authorization: Bearer {user}"))
                    .await;
            assert_eq!(source.take(2).await, json!({ "a": user, "b": 7 }));
            sources.push(source);
        }
        assert_eq!(gateway.metric("synod_live_questions"), Some(3));
    });
}

#[test]
fn a_stream_ends_with_its_token_its_routes_and_its_node() {
    with_chats(async |gateway| {
        let token =
            with_secret(SECRET.as_bytes(), &json!({ "exp": UNIX_EPOCH.elapsed().unwrap().as_secs() + 4 }));
        let (header, mut sources) = (format!("authorization: Bearer {token}"), Vec::new());
        for path in ["/jwt", "/live?a=/jwt", "/count/ann"] {
            let mut source = Source::open(gateway, path, &header).await;
            assert_eq!(source.next().await.1, 0);
            sources.push(source);
        }
        let mut open = sources.pop().unwrap();
        for (mut source, read) in sources.into_iter().zip(["end", "a"]) {
            assert_eq!(source.take(1).await, json!({ read: [401, "invalid_token"] }));
            assert_eq!(source.wire.rest().await, "");
        }
        say(gateway, "ann", "hello").await;
        assert_eq!(open.next().await.1, 1);
        gateway.force(&routes().replace("409", "410")).await;
        assert!(!open.wire.rest().await.contains("data"));
        let mut open = Source::open(gateway, "/count/ann", "").await;
        open.next().await;
        gateway.node.shutdown(Duration::from_secs(5)).await;
        assert_eq!(open.wire.rest().await, "");
    });
}

#[test]
fn a_read_ends_when_its_token_leaves_the_file_or_gets_another_name() {
    with_chats(async |gateway| {
        let mut sources = Vec::new();
        for user in ["ann", "bob"] {
            let mut source =
                Source::open(gateway, "/members?a=/count/1", &format!("authorization: Bearer {user}")).await;
            source.next().await;
            sources.push(source);
        }
        let file = gateway.directory.path().join("tokens.toml");
        let [old, new] = ["bob", "new"].map(synod_http::internal::token_hash);
        let text = std::fs::read_to_string(&file).unwrap().replace(&old, &new).replace("'ann'", "'eve'");
        std::fs::write(file, text).unwrap();
        for mut source in sources {
            assert_eq!(source.take(1).await, json!({ "a": [401, "invalid_token"] }));
        }
    });
}

#[test]
fn the_id_of_a_hundred_followers_fits_into_a_header_of_nginx() {
    with_chats(async |gateway| {
        let name = |number| format!("lines-of-the-chat-with-the-number-{number}");
        // Keys as long as a UUID's text, behind all rows.
        let cursor = |number| format!("{}=rff{}.0", name(number), format!("{number:02x}").repeat(37));
        let reads = Vec::from_iter((0..100).map(|it| format!("{}=/lines/1", name(it)))).join("&");
        let cursors = Vec::from_iter((1..100).map(cursor)).join("&");
        say(gateway, "1", "one").await;
        let mut source =
            Source::open(gateway, &format!("/live?{reads}"), &format!("last-event-id: {cursors}")).await;
        assert_eq!(source.take(100).await[name(0)], json!(["one"]));
        assert!(source.last_id.len() < 7_000 && cursors.len() > 11_000, "{}", source.last_id);

        say(gateway, "1", "two").await;
        let path = format!("/live?{}=/lines/1&{}=/lines/1", name(57), name(0));
        let mut source = Source::open(gateway, &path, &format!("last-event-id: {}", source.last_id)).await;
        assert_eq!(source.take(2).await, json!({ name(0): ["two"], name(57): [] }));
        let (other, own) = source.last_id.split_once('&').unwrap();
        assert_eq!(other, cursor(57));
        let mut keeping = Source::open(gateway, &path, &format!("last-event-id: own&{other}")).await;
        keeping.take(2).await;
        assert_eq!(keeping.last_id, own);
        let mut damaged = Source::open(gateway, "/live?a=/lines/1", "last-event-id: ~x").await;
        assert_eq!(damaged.take(1).await, json!({ "a": [400, "bad_value"] }));
    });
}

#[test]
fn a_stream_says_when_it_is_not_live_and_closes_for_another_node_or_cookie() {
    let options = || EntityOptions { shards: 1, ..EntityOptions::default() };
    let start =
        move |boot| App::new("chats").entity::<Chat>().entity_options(options()).start_simulated(boot, "");
    SimCluster::run(1, &["a", "b"], start, async |cluster: SimCluster| {
        let chat = cluster.node("a").await.entities_of::<Chat>().unwrap().get("1");
        let named = |name: &str, read| EventRead { name: Some(name.to_owned()), read, error_status: 400 };
        let open = |reads| {
            EventStream::new(reads, None, "").map(|it| String::from_utf8(it.into()).unwrap()).skip(1).take(12)
        };
        let mut events = open(vec![named("a", Ok(chat.count().live().into()))]);
        let mut until = async |words: &str| while !events.next().await.expect(words).contains(words) {};
        until("data: 0").await;
        let mut typed = chat.count().live();
        assert!(typed.next().await.is_some() && typed.is_live());
        cluster.partition(&["a"]);
        until(r#""live":false"#).await;
        assert!(typed.next().now_or_never().is_none() && !typed.is_live());
        drop(typed);
        cluster.heal();
        until(r#""live":true"#).await;
        cluster.partition(&["a"]);
        until(r#""live":false"#).await;
        until(r#""status":503"#).await;
        assert!(events.count().await < 2);

        cluster.heal();
        let guest = named("b", Err(ReadFailure { status: 401, cause: "no_token", error: json!("") }));
        assert!(open(vec![named("a", Ok(chat.count().live().into())), guest]).count().await < 9);
    });
}

#[test]
fn a_gateway_without_files_serves_the_client_for_browsers() {
    super::gateway::run(async |gateway| {
        let routes = "route = [{ name = 'client', path = '/synod.js', to.file = 'synod.js' }, \
                      { name = 'renamed', path = '/client.js', to.file = 'synod.js' }, \
                      { name = 'missing', path = '/app.js', to.file = 'app.js' }]";
        gateway.force(routes).await;
        let get = async |path: &str| {
            Wire::connect(gateway.address, &format!("GET {path} HTTP/1.0\r\n\r\n")).await.rest().await
        };
        for path in ["/synod.js", "/client.js"] {
            assert_has(&get(path).await, &["text/javascript", "export class Client"]);
        }
        assert_has(&get("/app.js").await, &["no_files"]);
        let problems = async || format!("{:?}", gateway.node.problems().await);
        synod_testkit::eventually("the routes are checked", async || {
            problems().await.contains("has no file app.js")
        })
        .await;
        assert!(!problems().await.contains("synod.js"));
    });
}

#[test]
fn a_cursor_from_before_a_restore_is_gone_in_a_handler_too() {
    let error = synod_http::HttpError::from(synod::services::entities::LiveReadError::Restored);
    assert_eq!(actix_web::ResponseError::status_code(&error).as_u16(), 410);
}
