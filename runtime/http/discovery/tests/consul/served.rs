//! A real node with the registry and Consul's routes, on ports that the operating system chose.

use std::net::UdpSocket;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use synod::node::Node;
use synod_discovery::consul::routes;
use synod_discovery::registry::{Instance, Registry};
use synod_http::internal::token_hash;
use synod_http::{Config, Gateway};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use ureq::Agent;
use ureq::http::Request;

use crate::real_node::{certified, start_member};

pub(crate) struct Served {
    pub(crate) node: Node,
    pub(crate) registry: Registry,
    gateway: Option<Gateway>,
    directory: TempDir,
    /// The address of a second voter, which never answers.
    _absent: UdpSocket,
}

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    /// 0 without the header.
    pub(crate) index: u64,
    pub(crate) body: Value,
}

impl Served {
    pub(crate) async fn start() -> Self {
        Self::with(Config::loopback(0), &[]).await
    }

    /// Each client has its name for a token.
    pub(crate) async fn with(config: Config, clients: &[(&str, &str)]) -> Self {
        let served = Self::among(&["only"], config, clients).await;
        served.registry.synced().await;
        served
    }

    pub(crate) async fn without_majority() -> Self {
        Self::among(&["only", "other"], Config::loopback(0), &[]).await
    }

    async fn among(voters: &[&str], mut config: Config, clients: &[(&str, &str)]) -> Self {
        let (directory, absent) = (tempfile::tempdir().unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
        config.tokens = (!clients.is_empty()).then(|| write_clients(&directory, clients));
        let mut builder = certified("only");
        if let Some(other) = voters.get(1) {
            builder = builder.peer(other, absent.local_addr().unwrap().to_string()).unwrap();
        }
        let node = builder.directory(directory.path().join("data")).start().await.unwrap();
        let member = start_member(&node, voters).await;
        let registry = Registry::start(&node).await.unwrap();
        let gateway = Gateway::start_with(config, Arc::new(member), routes()).await.unwrap();
        Self { node, registry, gateway: Some(gateway), directory, _absent: absent }
    }

    pub(crate) fn set_clients(&self, clients: &[(&str, &str)]) {
        write_clients(&self.directory, clients);
    }

    pub(crate) async fn add(&self, instance: Instance) {
        self.registry.register(instance).await.unwrap();
    }

    /// Sends `METHOD PATH [BODY]` at once. A path without a first `/` is below `/v1`.
    pub(crate) fn send(&self, token: &str, line: &str) -> JoinHandle<Answer> {
        let mut words = line.splitn(3, ' ');
        let (method, path, body) = (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or(""));
        let base = if path.starts_with('/') { "" } else { "/v1/" };
        let url = format!("http://{}{base}{path}", self.gateway.as_ref().unwrap().address());
        let request = Request::builder().method(method).uri(url).header("X-Consul-Token", token);
        let request = request.body(body.to_owned()).unwrap();
        #[expect(clippy::disallowed_methods, reason = "a client's thread is none of the node's")]
        tokio::task::spawn_blocking(move || run(request))
    }

    pub(crate) async fn ask(&self, line: &str) -> Answer {
        self.send("", line).await.unwrap()
    }

    /// The body of an answer that has to have status 200.
    pub(crate) async fn ok(&self, line: &str) -> Value {
        let answer = self.ask(line).await;
        assert_eq!(answer.status, 200, "{line}: {answer:?}");
        answer.body
    }

    pub(crate) async fn stop_gateway(&mut self) {
        if let Some(gateway) = self.gateway.take() {
            gateway.stop().await;
        }
    }

    pub(crate) async fn stop(mut self) {
        self.stop_gateway().await;
        self.node.shutdown(Duration::from_secs(1)).await;
    }
}

impl Answer {
    /// Checks that the request had no effect, with this status and these words.
    #[track_caller]
    pub(crate) fn assert_refused(&self, status: u16, words: &str) {
        let is_told = self.body["error"].as_str().is_some_and(|error| error.contains(words));
        assert!(self.status == status && is_told, "wanted {status} with {words:?}: {self:?}");
        assert_eq!(self.body["outcome"], "not_executed");
    }
}

/// The text at a JSON pointer in each item of an array.
pub(crate) fn each<'a>(array: &'a Value, pointer: &str) -> Vec<&'a str> {
    array.as_array().unwrap().iter().map(|item| item.pointer(pointer).unwrap().as_str().unwrap()).collect()
}

fn run(request: Request<String>) -> Answer {
    let config = Agent::config_builder().http_status_as_error(false).proxy(None);
    // Shorter than the default wait, so that a request which waits by mistake fails.
    let agent = config.timeout_global(Some(Duration::from_secs(40))).build().new_agent();
    let mut response = match request.method().as_str() {
        "GET" | "DELETE" => agent.run(request.map(drop)).unwrap(),
        _ => agent.run(request).unwrap(),
    };
    let index =
        response.headers().get("X-Consul-Index").map_or(0, |it| it.to_str().unwrap().parse().unwrap());
    let text = response.body_mut().read_to_string().unwrap();
    Answer {
        status: response.status().as_u16(),
        index,
        body: serde_json::from_str(&text).unwrap_or_default(),
    }
}

fn write_clients(directory: &TempDir, clients: &[(&str, &str)]) -> PathBuf {
    let client = |(name, rights): &(&str, &str)| {
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n", token_hash(name))
    };
    let path = directory.path().join("tokens.toml");
    std::fs::write(&path, clients.iter().map(client).collect::<String>()).unwrap();
    path
}
