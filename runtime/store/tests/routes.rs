//! The routes and their rights, on a real node with ports that the operating system chose.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use synod::node::{Groups, Node, NodeOperations};
use synod::services::kv::KvLimits;
use synod::services::members::Cluster;
use synod::transport::{Authority, Identity, Role, Validity};
use synod_http::internal::token_hash;
use synod_http::{Config, Gateway, Member};
use synod_store::{Stores, routes};
use tokio::time::Instant;
use ureq::Agent;
use ureq::http::Request;

use crate::world::peer;

/// Each has its name for a token.
const CLIENTS: [(&str, &str); 4] = [
    ("admin", "administer = true"),
    ("all", "read = ['stores/']\nwrite = ['stores/']"),
    ("ada", "read = ['stores/carts/ada']\nwrite = ['stores/carts/ada']"),
    ("reader", "read = ['stores/carts/']"),
];

/// The client, `METHOD PATH [BODY]`, the context, the status, and words of the answer. The context `last` is that of the line before.
/// `retry` sends the id of a request instead.
const SCRIPT: &[(&str, &str, &str, u16, &str)] = &[
    ("all", r#"PUT /carts {"level":"quorum","n":1}"#, "", 403, "administer"),
    ("admin", r#"PUT /carts {"level":"quorum","m":1}"#, "", 400, "unknown field"),
    ("admin", r#"PUT /carts {"level":"quorum"}"#, "", 409, "lower n"),
    ("admin", r#"PUT /carts {"level":"quorum","n":1}"#, "retry", 201, ""),
    ("admin", r#"PUT /carts {"level":"quorum","n":1}"#, "retry", 201, r#""w":1"#),
    ("admin", r#"PUT /carts {"level":"quorum","n":1}"#, "", 200, ""),
    ("admin", r#"PUT /carts {"level":"causal"}"#, "", 409, "exists as quorum"),
    ("admin", r#"PUT /locks {"level":"strong"}"#, "", 201, ""),
    ("nobody", "GET /carts/ada", "", 401, ""),
    ("admin", "GET /carts/ada", "", 403, ""),
    ("ada", "GET /carts/ada", "", 404, "no value"),
    ("ada", "PUT /carts/ada tea", "last", 200, "context"),
    ("ada", "PUT /carts/bob tea", "", 403, ""),
    ("ada", "GET /carts/bob", "", 403, ""),
    ("reader", "PUT /carts/ada milk", "", 403, ""),
    ("reader", "DELETE /carts/ada", "", 403, ""),
    ("reader", "GET /carts/ada", "", 200, "tea"),
    ("all", "PUT /carts/bob tea", "last", 400, "another key"),
    ("ada", "PUT /carts/ada milk", "-", 200, ""),
    ("ada", "GET /carts/ada", "", 300, r#"["dGVh","bWlsaw=="]"#),
    ("ada", "PUT /carts/ada?w=1 both", "last", 200, ""),
    ("ada", "GET /carts/ada?format=json&r=1", "", 200, r#"["Ym90aA=="]"#),
    ("ada", "PUT /carts/ada?W=1 x", "", 400, "does not apply"),
    ("ada", "PUT /carts/ada?w=2 x", "", 400, "1 to 1"),
    ("ada", "PUT /carts/ada?w=-1 x", "", 400, "no number"),
    ("ada", "PUT /carts/ada x", "<b>", 400, "not one that"),
    ("ada", "DELETE /carts/ada", "", 200, ""),
    ("ada", "GET /carts/ada?format=json", "", 200, r#""values":[]"#),
    ("all", "GET /carts/", "", 400, "it is empty"),
    ("all", "GET /none/key", "", 404, "no store none"),
    ("all", "PUT /locks/a/b%20c one", "-", 200, ""),
    ("all", "PUT /locks/a/b%20c two", "-", 412, "has changed"),
    ("reader", "GET ", "", 200, r#""w":1}}}"#),
    ("ada", "GET ", "", 200, r#"{"stores":{}}"#),
    ("reader", "GET /carts", "", 200, r#""state":"ready""#),
    ("reader", "GET /locks", "", 403, ""),
    ("reader", "POST /carts?action=sync", "", 403, ""),
    ("all", "POST /carts?action=sync", "", 200, r#"{"missed":[]}"#),
    ("all", "POST /carts?action=accept-loss", "", 403, ""),
    ("admin", "POST /carts?action=accept-loss", "", 409, "lost replicas"),
    ("all", "DELETE /locks", "", 403, ""),
    ("admin", "DELETE /locks", "", 200, "dropped"),
    ("all", "GET /locks/key", "", 404, "no store locks"),
    ("all", "POST /carts", "", 400, "sync or accept-loss"),
];

#[actix_rt::test]
async fn the_routes_obey_tokens_and_refuse_bad_input() {
    let directory = tempfile::tempdir().unwrap();
    let (node, gateway) = serve(directory.path()).await;
    let base = format!("http://{}/stores", gateway.address());
    #[expect(clippy::disallowed_methods, reason = "a client's thread is none of the node's")]
    tokio::task::spawn_blocking(move || run_script(&base)).await.unwrap();
    gateway.stop().await;
    node.shutdown(Duration::from_secs(1)).await;
}

fn run_script(base: &str) {
    let agent =
        Agent::config_builder().http_status_as_error(false).max_redirects(0).proxy(None).build().new_agent();
    let mut last = String::new();
    for (client, line, context, status, words) in SCRIPT {
        let mut parts = line.splitn(3, ' ');
        let (method, path, body) = (parts.next().unwrap(), parts.next().unwrap(), parts.next().unwrap_or(""));
        let mut request = Request::builder().method(method).uri(format!("{base}{path}"));
        request =
            request.header("Authorization", format!("Bearer {client}")).header("Synod-Timeout-Ms", "60000");
        if *context == "retry" {
            request = request.header("Synod-Request", "same");
        } else if !context.is_empty() {
            request = request.header("Synod-Context", if *context == "last" { &last } else { *context });
        }
        let answer = if method == "PUT" {
            agent.run(request.body(body).unwrap())
        } else {
            agent.run(request.body(()).unwrap())
        };
        let mut answer = answer.unwrap();
        last = answer
            .headers()
            .get("Synod-Context")
            .map(|it| it.to_str().unwrap().to_owned())
            .unwrap_or_default();
        let text = answer.body_mut().read_to_string().unwrap();
        assert!(
            answer.status() == *status && text.contains(words),
            "{client} {line}: {} {text}",
            answer.status()
        );
    }
}

async fn serve(directory: &Path) -> (Node, Gateway) {
    let client = |(name, rights)| {
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n", token_hash(name))
    };
    let mut config = Config::loopback(0);
    config.timeout = Duration::from_secs(60);
    std::fs::write(config.tokens.insert(directory.join("tokens.toml")), CLIENTS.map(client).concat())
        .unwrap();
    let authority = Authority::create("test", Validity::days(1)).unwrap();
    let credential = authority.issue(&peer("only"), Role::Member, Validity::days(1)).unwrap();
    let builder = Node::builder("test", "only").tls(Identity::from_credential(&credential).unwrap());
    let node = builder.directory(directory.join("data")).start().await.unwrap();
    let members = Cluster::found(&node, ["only"]).await.unwrap();
    let (kv, registers) = (members.map().clone(), node.registers("default", ["only"]).await.unwrap());
    let member = Member {
        node: peer("only"),
        cluster: "test".to_owned(),
        peers: BTreeMap::new(),
        groups: Groups::start(&node, kv.clone(), [], KvLimits::default()),
        members,
        kv,
        registers: BTreeMap::from([("default".to_owned(), registers)]),
        metrics: node.metrics().clone(),
        transport: node.system().transport().clone(),
        set_aside: node.set_aside(),
        started: Instant::now(),
    };
    Stores::start(&node).await.unwrap();
    let gateway = Gateway::start_with(config, Arc::new(member), routes()).await.unwrap();
    (node, gateway)
}
