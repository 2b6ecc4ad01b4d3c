//! The HTTP clients of a store: those of the load, and the operator's requests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::bench::kv::cluster::BenchCluster;
use crate::bench::kv::http::{HttpClient, HttpResponse};
use crate::bench::kv::load::{Writer, value};
use crate::failure::Failure;

/// How long the cluster may take for what the benchmark waits for.
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of keys that each reader reads in turn.
const READ_KEYS: u64 = 16;

/// Writes keys, each with the context of its last write, as a client does that has read what it replaces.
pub(super) struct ContextWriter {
    http: HttpClient,
    store: &'static str,
    contexts: BTreeMap<String, String>,
}

/// Writes keys without a context, so that the node reads each first.
pub(super) struct PlainWriter(pub(super) HttpClient, pub(super) &'static str);

/// Reads a few keys in turn, in place of the writes of the load.
pub(super) struct KeyReader {
    http: HttpClient,
    /// The path of a key, without its number.
    prefix: String,
    reads: u64,
}

impl ContextWriter {
    pub(super) fn new(node: SocketAddr, store: &'static str) -> Self {
        Self { http: HttpClient::new(node), store, contexts: BTreeMap::new() }
    }

    /// Writes a key with a context. `-` is that of a new key.
    pub(super) async fn write(&mut self, key: &str, context: &str, value: &[u8]) -> Result<Vec<u8>, Failure> {
        let (path, header) =
            (format!("/stores/{}/{key}", self.store), format!("synod-context: {context}\r\n"));
        body_of(&path, self.http.send_with("PUT", &path, &header, value).await)
    }
}

impl Writer for ContextWriter {
    async fn put(&mut self, key: &str, value: &'static [u8]) -> Result<(), Failure> {
        let context = self.contexts.remove(key);
        let answer = self.write(key, context.as_deref().unwrap_or("-"), value).await?;
        let answer: Value = serde_json::from_slice(&answer).map_err(Failure::of)?;
        self.contexts.extend(answer["context"].as_str().map(|context| (key.to_owned(), context.to_owned())));
        Ok(())
    }
}

impl Writer for PlainWriter {
    async fn put(&mut self, key: &str, value: &'static [u8]) -> Result<(), Failure> {
        let path = format!("/stores/{}/{key}", self.1);
        body_of(&path, self.0.send("PUT", &path, value).await).map(drop)
    }
}

impl KeyReader {
    /// Writes the keys that it will read, below `/kv` or `/stores/NAME`.
    pub(super) async fn new(node: SocketAddr, root: &str, client: usize) -> Result<Self, Failure> {
        let (mut http, prefix) = (HttpClient::new(node), format!("{root}/read.{client}."));
        for key in 0..READ_KEYS {
            body_of(&prefix, http.send("PUT", &format!("{prefix}{key}"), value()).await)?;
        }
        Ok(Self { http, prefix, reads: 0 })
    }
}

impl Writer for KeyReader {
    async fn put(&mut self, _: &str, _: &'static [u8]) -> Result<(), Failure> {
        self.reads += 1;
        let path = format!("{}{}", self.prefix, self.reads % READ_KEYS);
        body_of(&path, self.http.get(&path).await).map(drop)
    }
}

/// Creates a store, and waits until all nodes have it.
pub(super) async fn create(cluster: &BenchCluster, store: &str, definition: &str) -> Result<(), Failure> {
    wait_for(cluster.places[0].http, "PUT", &format!("/stores/{store}"), definition, |_| true).await?;
    wait_until_ready(cluster, store, 0).await
}

/// Waits until no keys move, and every node serves the store and has so many keys.
pub(super) async fn wait_until_ready(cluster: &BenchCluster, store: &str, keys: u64) -> Result<(), Failure> {
    let is_ready = |report: &Value| {
        let has_keys = |name: &str| {
            report["nodes"][name]["state"] == "ready" && report["nodes"][name]["keys"].as_u64() >= Some(keys)
        };
        report["state"] == "ready" && cluster.places.iter().all(|place| has_keys(&place.name))
    };
    for place in &cluster.places {
        wait_for(place.http, "GET", &format!("/stores/{store}"), "", is_ready).await?;
    }
    Ok(())
}

/// Repeats a request until it succeeds with an answer that `is_wanted`.
pub(super) async fn wait_for(
    node: SocketAddr,
    method: &str,
    path: &str,
    body: &str,
    is_wanted: impl Fn(&Value) -> bool,
) -> Result<(), Failure> {
    let (mut http, deadline) = (HttpClient::new(node), Instant::now() + TIMEOUT);
    loop {
        let answer = body_of(path, http.send(method, path, body.as_bytes()).await);
        match answer.map(|body| serde_json::from_slice::<Value>(&body).unwrap_or_default()) {
            Ok(answer) if is_wanted(&answer) => return Ok(()),
            _ if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            Ok(answer) => {
                return Err(Failure::new(format!("{path} still answers {answer} after {TIMEOUT:?}")));
            }
            Err(failure) => return Err(failure),
        }
    }
}

pub(super) fn body_of(path: &str, response: std::io::Result<HttpResponse>) -> Result<Vec<u8>, Failure> {
    match response.map_err(|error| Failure::new(format!("{path}: {error}")))? {
        HttpResponse { status: 200 | 201, body } => Ok(body),
        HttpResponse { status, body } => Err(Failure::new(format!(
            "{path} was answered with {status}: {}",
            String::from_utf8_lossy(&body)
        ))),
    }
}
