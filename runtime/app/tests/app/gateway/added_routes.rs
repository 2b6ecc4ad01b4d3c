//! The routes and the status of a service that the gateway does not know.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use actix_web::http::StatusCode;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use synod::node::Service;
use synod::protocols::Outcome;
use synod_http::internal::token_hash;
use synod_http::{Config, HttpError, HttpResult, Right, Route, RouteRequest};

use super::node::Served;

const CLIENTS: [(&str, &str); 5] = [
    ("nothing", ""),
    ("reader", "read = ['tickets/a/']"),
    ("writer", "write = ['tickets/a/']"),
    ("admin", "administer = true"),
    ("groups", "groups.'*' = { read = [''], write = [''], administer = true }"),
];

/// Counts the calls of its handler.
#[derive(Default)]
struct Tickets(AtomicU64);

impl Service for Tickets {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async { Some(("tickets", json!(self.0.load(Ordering::Relaxed)))) })
    }
}

struct Jammed;

impl From<Jammed> for HttpError {
    fn from(_: Jammed) -> Self {
        Self::new(StatusCode::BAD_GATEWAY, "the printer is jammed").with_outcome(Outcome::Unknown)
    }
}

async fn draw(request: RouteRequest) -> HttpResult<String> {
    request.service::<Tickets>()?.0.fetch_add(1, Ordering::Relaxed);
    match &request.body()[..] {
        b"jam" => Err(Jammed.into()),
        b"hang" => std::future::pending().await,
        _ => request.parameter("queue"),
    }
}

async fn start(directory: &Path) -> Served {
    let client = |(name, rights)| {
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n", token_hash(name))
    };
    let mut config = Config::loopback(0);
    std::fs::write(config.tokens.insert(directory.join("tokens.toml")), CLIENTS.map(client).concat())
        .unwrap();
    let routes = vec![
        Route::get("/tickets/{queue}", Right::read("tickets/{queue}/"), draw),
        Route::put("/tickets/{queue}/size", Right::client(), draw),
        Route::post("/tickets/{queue}", Right::write("tickets/{queue}/"), draw),
        Route::post("/queues/{queue:.*}", Right::write("tickets/{queue}"), draw),
        Route::delete("/tickets/{queue}", Right::administer(), draw),
    ];
    Served::with_routes(&directory.join("data"), &["only"], config, routes).await
}

/// Status and body of the answer to `METHOD PATH [BODY]`.
async fn ask(served: &Served, client: &str, header: Option<(&str, &str)>, line: &str) -> (u16, String) {
    let (words, bearer) = (line.split(' ').collect::<Vec<_>>(), format!("Bearer {client}"));
    let token = (!client.is_empty()).then_some(("Authorization", &*bearer));
    let headers: Vec<_> = token.into_iter().chain(header).collect();
    let mut answer = served.send(words[0], words[1], &headers, words.get(2).unwrap_or(&"")).await;
    (answer.status().as_u16(), answer.body_mut().read_to_string().unwrap())
}

#[actix_web::test]
async fn an_added_route_refuses_a_missing_or_too_weak_token_before_its_handler_runs() {
    let directory = tempfile::tempdir().unwrap();
    let (served, mut passed) = (start(directory.path()).await, 0);
    served.node.add_service(Arc::<Tickets>::default());
    for (line, statuses) in [
        ("GET /tickets/a", [403, 200, 403, 403, 403]),
        ("HEAD /tickets/a", [403, 200, 403, 403, 403]),
        ("GET /%74ickets/%61", [403, 200, 403, 403, 403]),
        ("GET /tickets/ab", [403; 5]),
        ("GET /tickets/%2561", [403; 5]),
        ("POST /tickets/a", [403, 403, 200, 403, 403]),
        ("POST /tickets/b", [403; 5]),
        ("DELETE /tickets/a", [403, 403, 403, 200, 403]),
        ("PUT /tickets/a/size", [200; 5]),
        ("PUT /tickets/a", [405; 5]),
    ] {
        let clients = CLIENTS.map(|(name, _)| name).into_iter().zip(statuses);
        for (client, status) in clients.chain([("", 401), ("unknown", 401)]) {
            assert_eq!(ask(&served, client, None, line).await.0, status, "{line} by {client:?}");
            passed += u64::from(status == 200);
        }
    }
    for (client, header, line, status) in [
        ("writer", ("Origin", "http://other.example"), "POST /tickets/a", 403),
        ("admin", ("Host", "other.example"), "DELETE /tickets/a", 403),
        ("writer", ("Idempotency-Key", "1"), "POST /tickets/a", 400),
        ("writer", ("If-Match", "*"), "POST /tickets/a", 400),
    ] {
        assert_eq!(ask(&served, client, Some(header), line).await.0, status, "{header:?}");
    }
    let status: Value = serde_json::from_str(&ask(&served, "nothing", None, "GET /status").await.1).unwrap();
    assert_eq!(status["services"], json!({ "tickets": passed }));
    served.stop().await;
}

#[actix_web::test]
async fn an_added_route_has_options_a_deadline_and_errors_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path()).await;
    let options = served.send("OPTIONS", "/tickets/a", &[], "").await;
    assert_eq!(options.headers()["Allow"], "GET, HEAD, POST, DELETE, OPTIONS");
    let failure = async |line| {
        let (status, body) = ask(&served, "writer", None, line).await;
        format!(
            "{status} {}",
            serde_json::from_str::<Value>(&body).expect(&body)["outcome"].as_str().unwrap()
        )
    };
    assert_eq!(failure("POST /tickets/a").await, "503 not_executed", "the node has no such service");
    served.node.add_service(Arc::<Tickets>::default());
    assert_eq!(failure("POST /tickets/a jam").await, "502 unknown");
    assert_eq!(failure("POST /tickets/a?own=1&timeout_ms=1000 hang").await, "503 unknown");
    assert_eq!(ask(&served, "writer", None, "POST /queues/a/b%2Fc%20d").await, (200, "a/b/c d".to_owned()));
    for queue in ["a%2Fb", "a%2F..%2Fb", "a%00", "%FF", "%%36%31"] {
        assert_eq!(ask(&served, "writer", None, &format!("POST /tickets/{queue}")).await.0, 400, "{queue}");
    }
    served.stop().await;
}

/// Names a document in its problem and its status.
struct Documents;

impl Service for Documents {
    fn problems(&self) -> BoxFuture<'_, Vec<synod::node::Problem>> {
        Box::pin(async { vec![synod::node::Problem::new("config", "salaries is refused")] })
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async { Some(("config", json!(["salaries"]))) })
    }
}

#[actix_web::test]
async fn the_verdict_names_documents_only_to_a_client_with_the_right_and_checks_its_query() {
    let directory = tempfile::tempdir().unwrap();
    let served = start(directory.path()).await;
    served.node.add_service(Arc::new(Documents));
    for line in ["GET /status", "GET /status/verdict"] {
        for (client, _) in CLIENTS {
            let text = ask(&served, client, None, line).await.1;
            assert!(
                text.contains("config") && text.contains("salaries") == (client == "admin"),
                "{client}: {text}"
            );
        }
    }
    for (client, query, status) in [
        ("", "nodes=only", 401),
        ("nothing", "nodes=only", 409),
        ("admin", "nodes=other", 404),
        ("admin", "nodes=only,", 400),
        ("admin", "for_good=true", 400),
        ("admin", "nodes=only&for_good=yes", 400),
    ] {
        assert_eq!(
            ask(&served, client, None, &format!("GET /status/may-stop?{query}")).await.0,
            status,
            "{query}"
        );
    }
    served.stop().await;
}
