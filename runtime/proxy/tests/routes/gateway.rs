//! A real node that serves the gateway on loopback.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use synod::prelude::*;
use synod::transport::{PeerName, Role};
use synod_app::Feature;
use synod_discovery::config::{ConfigCentre, Document, DocumentError, WriteOptions};
use synod_discovery::registry::{Instance, Registry};
use synod_http::internal::token_hash;
use synod_proxy::{Proxy, ROUTES_DOCUMENT, RouteTable};
use synod_testkit::{eventually, soon};
use tempfile::TempDir;

use super::origin::{Answer, Origin, request};

pub(super) struct Gateway {
    pub(super) node: Node,
    pub(super) address: SocketAddr,
    authority: Authority,
    pub(super) directory: TempDir,
}

/// Runs a test at the node `a`. The token of each client is its name.
pub(super) fn run(test: impl AsyncFnOnce(&Gateway)) {
    run_with("workers = 2", &["a"], test);
}

/// The same with further keys of `[proxy]`, and with founders of which only `a` runs.
pub(super) fn run_with(settings: &str, founders: &[&str], test: impl AsyncFnOnce(&Gateway)) {
    run_on(|node| node, settings, founders, test);
}

/// The same on a node that `change` sets up.
pub(super) fn run_on(
    change: fn(NodeBuilder) -> NodeBuilder,
    settings: &str,
    founders: &[&str],
    test: impl AsyncFnOnce(&Gateway),
) {
    actix_rt::System::new().block_on(async {
        let gateway = Gateway::start(change, settings, founders).await;
        soon(test(&gateway)).await;
        gateway.node.shutdown(Duration::from_secs(5)).await;
    });
}

impl Gateway {
    async fn start(change: fn(NodeBuilder) -> NodeBuilder, settings: &str, founders: &[&str]) -> Self {
        let (directory, authority) =
            (tempfile::tempdir().unwrap(), Authority::create("test", Validity::days(1)).unwrap());
        let node = change(builder(&authority, directory.path(), "a")).start().await.unwrap();
        Cluster::found(&node, founders).await.unwrap();
        let client = |name: &str, rights: &str| {
            format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n", token_hash(name))
        };
        let tokens = client("ann", "read = ['proxy/']\nwrite = ['proxy/']")
            + &client("bob", "read = ['proxy/']\nwrite = ['proxy/']")
            + &client("auditor", "read = ['proxy/']")
            + &client("ann-bob", "read = ['proxy/']")
            + &client("reader", "read = ['proxy/private/']");
        std::fs::write(directory.path().join("tokens.toml"), tokens).unwrap();
        let settings = format!(
            "listen = '127.0.0.1:0'\ntokens = 'tokens.toml'\nallow_encoded_slashes = true\n\
             trusted_proxies = ['127.0.0.1']\n{settings}"
        );
        let mut section = toml::from_str(&settings).unwrap();
        Proxy::prepare(&mut section, Some(directory.path())).unwrap();
        Proxy::start(node.clone(), section).await.unwrap();
        Self { address: node.service::<Proxy>().unwrap().address(), node, authority, directory }
    }

    /// A second member, `b`, without the gateway.
    pub(super) async fn second_node(&self) -> Node {
        let builder = builder(&self.authority, self.directory.path(), "b");
        let node = builder.join([self.node.address().to_string()]).start().await.unwrap();
        Cluster::join(&node).await.unwrap();
        node
    }

    /// A QUIC client that knows this member.
    pub(super) async fn client_of(&self, member: &Node) -> Node {
        let credential =
            self.authority.issue(&PeerName::new("c").unwrap(), Role::Client, Validity::days(1)).unwrap();
        let builder = Node::client("test", "c").tls(Identity::from_credential(&credential).unwrap());
        builder.peer(member.name().as_str(), member.address().to_string()).unwrap().start().await.unwrap()
    }

    pub(super) async fn store(&self, text: &str) -> Result<u64, DocumentError> {
        let (centre, document) =
            (ConfigCentre::of(&self.node).unwrap(), Document::from_bytes(None, text.as_bytes())?);
        Ok(centre.put(ROUTES_DOCUMENT, document, WriteOptions::new()).await?.version)
    }

    /// Stores [`completed`] routes, and waits until they are in force.
    pub(super) async fn apply(&self, text: &str) {
        let version = self.store(&completed(text)).await.unwrap();
        self.until_in_force(version).await;
    }

    /// As `apply` for routes that need not fit the program, as after a deploy.
    pub(super) async fn force(&self, text: &str) {
        let text = format!("strict = true\n{}", completed(text));
        RouteTable::parse(&Document::from_bytes(None, text.as_bytes()).unwrap()).unwrap();
        let version = self.store_unchecked(&text).await;
        self.until_in_force(version).await;
    }

    /// Stores a text as a node of another release would.
    pub(super) async fn store_unchecked(&self, text: &str) -> u64 {
        ConfigCentre::of(&self.node).unwrap().check_writes(ROUTES_DOCUMENT, |_| Ok(()));
        let version = self.store(text).await.unwrap();
        // Without a port, the feature only adds its check again.
        Proxy::start(self.node.clone(), toml::from_str("").unwrap()).await.unwrap();
        version
    }

    async fn until_in_force(&self, version: u64) {
        eventually("the routes are in force", async || {
            self.node.statuses().await["proxy"]["version"] == version
        })
        .await;
    }

    /// Starts an origin, and registers it with its name as id and tag.
    pub(super) async fn origin(&self, service: &str, name: &'static str) -> Origin {
        let origin = Origin::start(name);
        let instance = Instance::new(service, name).at("127.0.0.1", origin.address.port()).tag(name);
        Registry::of(&self.node).unwrap().register(instance).await.unwrap();
        origin
    }

    pub(super) async fn send(&self, line: &str, headers: &[&str]) -> Answer {
        request(self.address, line, headers, "").await
    }

    pub(super) async fn post(&self, path: &str, headers: &[&str], body: &str) -> Answer {
        request(self.address, &format!("POST {path}"), headers, body).await
    }

    /// The value of a series, which is written with its labels.
    pub(super) fn metric(&self, series: &str) -> Option<u64> {
        let text = self.node.metrics().render();
        text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }
}

/// The same routes, open to everybody and to the usual methods where they lack `auth` or `methods`.
pub(super) fn completed(text: &str) -> String {
    let mut document: toml::Table = text.parse().unwrap();
    let defaults = document.entry("defaults").or_insert(toml::Table::new().into());
    defaults.as_table_mut().unwrap().entry("auth").or_insert("none".into());
    for route in document.get_mut("route").and_then(toml::Value::as_array_mut).into_iter().flatten() {
        let methods = vec!["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"];
        route.as_table_mut().unwrap().entry("methods").or_insert(methods.into());
    }
    document.to_string()
}

fn builder(authority: &Authority, root: &Path, name: &str) -> NodeBuilder {
    let credential = authority.issue(&PeerName::new(name).unwrap(), Role::Member, Validity::days(1)).unwrap();
    let builder = Node::builder("test", name).tls(Identity::from_credential(&credential).unwrap());
    builder.bind(([127, 0, 0, 1], 0).into()).directory(root.join(name))
}
