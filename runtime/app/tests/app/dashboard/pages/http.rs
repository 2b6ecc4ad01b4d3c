//! The routes on a real node: files, tokens, parameters, and a program that uses the same paths.

use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;
use synod_http::internal::token_hash;
use synod_http::{Config, Gateway, HttpResult, Right, Route, RouteRequest};
use ureq::Agent;
use ureq::http::Response;

use super::world::{PAGES, each, seconds};
use crate::real_node::{certified, start_member};

/// Each client has its name for a token.
const CLIENTS: [(&str, &str); 2] = [("reader", "read = ['stores/carts/']"), ("nobody", "")];

struct Client(String);

impl Client {
    fn get(&self, token: &str, path: &str) -> Response<String> {
        let config = Agent::config_builder().http_status_as_error(false).proxy(None).max_redirects(0);
        let mut request = config.build().new_agent().get(format!("{}{path}", self.0));
        if !token.is_empty() {
            request = request.header("Authorization", format!("Bearer {token}"));
        }
        request.header("Synod-Timeout-Ms", "60000").call().unwrap().map(|mut it| it.read_to_string().unwrap())
    }

    /// Repeats the request while the machine is too busy for the node to answer itself.
    fn json(&self, token: &str, path: &str) -> Value {
        let ask = |_| {
            let answer = self.get(token, path);
            assert_eq!(answer.status(), 200, "{path}: {}", answer.body());
            serde_json::from_str::<Value>(answer.body()).unwrap()
        };
        (0..60).map(ask).find(|page| !each(&page["silent"], "node").contains(&"only")).unwrap()
    }
}

/// Runs `test` against a node with tokens, whose second voter never answers.
fn without_majority(own_routes: Vec<Route>, test: impl FnOnce(Client) + Send + 'static) {
    let (directory, absent) = (tempfile::tempdir().unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let client = |(name, rights): (&str, &str)| {
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n", token_hash(name))
    };
    let mut config = Config::loopback(0);
    std::fs::write(config.tokens.insert(directory.path().join("tokens")), CLIENTS.map(client).concat())
        .unwrap();
    actix_rt::System::new().block_on(async {
        let builder = certified("only").peer("other", absent.local_addr().unwrap().to_string()).unwrap();
        let builder = builder.bind(([127, 0, 0, 1], 0).into()).directory(directory.path().join("data"));
        let node = builder.start().await.unwrap();
        let member = start_member(&node, &["only", "other"]).await;
        synod_dashboard::start(&node).await.unwrap();
        let bytes = node.metrics().gauges("synod_store_bytes", "");
        bytes.get_or_create(&vec![("store", "carts".to_owned())]).set(1);
        let routes = own_routes.into_iter().chain(synod_dashboard::routes()).collect();
        let gateway = Gateway::start_with(config, Arc::new(member), routes).await.unwrap();
        let client = Client(format!("http://{}", gateway.address()));
        let outcome = tokio::task::spawn_blocking(move || test(client)).await;
        gateway.stop().await;
        node.shutdown(seconds(1)).await;
        outcome.unwrap();
    });
}

/// The files below a folder that a browser loads.
fn files(folder: &Path, path: &str) -> Vec<(String, String)> {
    let of_entry = |entry: std::io::Result<std::fs::DirEntry>| {
        let entry = entry.unwrap();
        let path = format!("{path}/{}", entry.file_name().to_str().unwrap());
        match path.rsplit_once('.') {
            Some((_, "html" | "css" | "js" | "svg")) => {
                vec![(path, std::fs::read_to_string(entry.path()).unwrap())]
            }
            None if entry.path().is_dir() && !path.ends_with("node_modules") => files(&entry.path(), &path),
            _ => Vec::new(),
        }
    };
    std::fs::read_dir(folder).unwrap().flat_map(of_entry).collect()
}

#[test]
fn the_files_need_no_token_and_forbid_foreign_content() {
    without_majority(Vec::new(), |client| {
        let mut files = files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../http/dashboard/ui"), "/ui");
        let (_, index) = files.iter().find(|(path, _)| path == "/ui/index.html").unwrap().clone();
        files.extend(["/ui", "/ui/"].map(|path| (path.to_owned(), index.clone())));
        for (path, text) in files {
            let answer = client.get("", &path);
            assert!(answer.status() == 200 && *answer.body() == text, "{path}: {}", answer.status());
            let header = |name: &str| answer.headers()[name].to_str().unwrap();
            assert!(header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"));
            assert_eq!((header("x-content-type-options"), header("x-frame-options")), ("nosniff", "DENY"));
            assert_eq!(
                header("content-type").starts_with("text/javascript"),
                path.ends_with(".js"),
                "{path}"
            );
        }
    });
}

#[test]
fn the_data_needs_a_token_and_no_majority() {
    without_majority(Vec::new(), |client| {
        for name in PAGES {
            let path = format!("/ui/api/{name}");
            assert_eq!(["", "wrong"].map(|token| client.get(token, &path).status()), [401; 2], "{name}");
            let page = client.json("nobody", &path);
            assert!(page["cluster"] == "test" && each(&page["silent"], "node") == ["other"], "{page}");
        }
        assert_eq!(client.json("nobody", "/ui/api/overview")["verdict"], "critical");
        assert_eq!(each(&client.json("reader", "/ui/api/stores")["stores"], "name"), ["carts"]);
        let hidden = client.json("nobody", "/ui/api/stores");
        assert!(hidden["hidden"] == 1 && !hidden.to_string().contains("carts"), "{hidden}");
    });
}

#[test]
fn a_wrong_request_is_refused_with_its_cause() {
    without_majority(Vec::new(), |client| {
        for (path, status, words) in [
            ("nothing", 404, "name one of overview, samples"),
            ("overview?node=only", 400, "\"node\" is not one of timeout_ms"),
            ("samples?seconds=99999999999999999999", 400, "is not 60, 180 or 900"),
            ("samples?seconds=60&seconds=60", 400, "seconds appears twice"),
            ("samples?node=third", 404, "no node \"third\""),
            ("shards?pool=none", 404, "no pool \"none\""),
            ("events?kind=all", 400, "expected one of `member`"),
        ] {
            let answer = client.get("reader", &format!("/ui/api/{path}"));
            let error = serde_json::from_str::<Value>(answer.body()).unwrap()["error"].take();
            assert!(
                answer.status() == status && error.as_str().unwrap().contains(words),
                "{path}: {answer:?}"
            );
        }
    });
}

#[test]
fn a_program_keeps_its_own_routes_and_their_rights() {
    async fn own(_: RouteRequest) -> HttpResult<&'static str> {
        Ok("mine")
    }
    let routes = ["/ui", "/ui/{file}", "/topology"].map(|path| Route::get(path, Right::client(), own));
    without_majority(routes.into(), |client| {
        for path in ["/ui", "/ui/index.html", "/topology"] {
            assert_eq!(client.get("nobody", path).body(), "mine");
            assert_eq!(client.get("", path).status(), 401, "{path}");
        }
        assert_eq!(client.get("nobody", "/ui/api/overview").status(), 404);
    });
}
