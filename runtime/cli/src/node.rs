//! `synod node`: one member of a cluster, in the foreground, until it is told to end.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::{PathBuf, absolute};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use synod::node::{
    Groups, HttpConfig, LinkThread, Node, NodeBuilder, NodeConfig, Override, Profile, TlsConfig,
};
use synod::services::ServiceError;
use synod::services::kv::KvLimits;
use synod::services::members::{Cluster, Entry};
use synod::services::registers::Registers;
use synod::transport::PeerName;
use synod_gateway::{Config, Gateway, Member, RedisListener};
use tokio::time::Instant;

use crate::cells;
use crate::ends::{Ends, Input};
use crate::failure::Failure;
use crate::files;
use crate::logging::{self, Log};
use crate::signals::Renewals;

/// How long each phase of an end may take.
const GRACE: Duration = Duration::from_secs(2);

/// Runs one node in the foreground.
///
/// SIGTERM or Ctrl-C stops it: the node hands leadership over, flushes its log and ends. A second signal more than two seconds
/// later ends it at once.
///
/// SIGUSR1 makes it read its certificates and keys again. So does SIGHUP, unless the process has a terminal.
///
/// The node logs to standard error. SYNOD_LOG sets the level, as in `SYNOD_LOG=info,synod=debug`.
#[derive(Args, Debug)]
pub(crate) struct NodeCommand {
    /// Configuration file of the node, in TOML.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Override a key of the file, as in `--set listen.http=127.0.0.1:9000`. This also overrides environment variables.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<Override>,
    /// Also stop when standard input closes. For programs that start nodes and may be killed.
    #[arg(long)]
    exit_with_stdin: bool,
    /// Host the entities of `synod chaos --entities`.
    #[arg(long, hide = true)]
    chaos_entities: bool,
}

/// How many HTTP connections may be open at a time unless the file says otherwise.
const CONNECTIONS_MAX: usize = 10_000;

/// The store of registers that every cluster has.
pub(crate) const STORE: &str = "default";

impl NodeCommand {
    /// Runs the node to its end.
    ///
    /// # Errors
    /// One sentence on what is wrong with the configuration, an address, the directory, or how the node ended.
    pub(crate) fn run(self) -> Result<(), Failure> {
        let log = logging::start()?;
        let ended = self.run_logged(&log);
        log.end(ended)
    }

    fn run_logged(&self, log: &Log) -> Result<(), Failure> {
        let config = NodeConfig::from_file(&self.config, &self.set).map_err(sentence)?;
        let http = config.http.as_ref().map(Config::new).transpose();
        let mut http = http.map_err(|error| self.refusal(&error.to_string(), "listen.http"))?;
        if let Some(redis) = &config.redis {
            RedisListener::check(redis).map_err(|error| self.refusal(&error.to_string(), "listen.redis"))?;
        }
        let files = files::raise_limit();
        if let Some(http) = &mut http {
            Gateway::check(http).map_err(sentence)?;
            limit_connections(http, config.http.as_ref().and_then(|http| http.connections_max), files);
        }
        // Relative to the file, it may be another one than expected.
        let directory = absolute(&config.directory).unwrap_or_else(|_| config.directory.clone());
        tracing::info!(node = %config.node, cluster = config.cluster, directory = %directory.display(), "starting");
        let input = if self.exit_with_stdin { Input::Held } else { Input::Ignored };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::new(format!("cannot start the node: {error}")))?;
        actix_rt::System::with_tokio_rt(|| runtime).block_on(async {
            let uncaught = |error| Failure::new(format!("cannot catch signals: {error}"));
            let mut ends = Ends::listen(input).map_err(uncaught)?;
            // The map is all that runs here, and quick.
            let builder =
                NodeBuilder::from_config(&config).map_err(sentence)?.link_thread(LinkThread::WithProtocols);
            let renewals = Renewals::catch().map_err(uncaught)?;
            let node = tokio::select! {
                started = builder.start() => started.map_err(sentence)?,
                reason = ends.next() => {
                    tracing::info!(reason, "ended before the node had started");
                    return Ok(());
                }
            };
            log.count_in(node.metrics());
            actix_rt::spawn(renew(node.clone(), config.tls.clone(), renewals));
            let end = async {
                tokio::select! {
                    reason = ends.next() => {
                        tracing::info!(reason, "shutting down; a signal after two seconds ends the process at once");
                        Ok(())
                    }
                    failure = node.failed() => {
                        // A process that stays would hold the place of one that works.
                        tracing::error!(node = %node.name(), %failure, "shutting down");
                        Err(sentence(failure))
                    }
                }
            };
            let mut doors = Doors::default();
            let served = serve(self, &node, &config, http, end, &mut doors).await;
            let close = async {
                if let Some(redis) = doors.redis {
                    redis.stop().await;
                }
                if let Some(gateway) = doors.gateway {
                    gateway.stop().await;
                }
                node.shutdown(GRACE).await;
            };
            tokio::select! {
                () = close => served,
                reason = ends.insisted() => {
                    Err(Failure::new(format!("{reason}: ended before everything was closed")))
                }
            }
        })
    }

    /// What is wrong with the configuration: a key, unless there is none `key`, and the reason.
    fn refusal(&self, error: &str, key: &str) -> Failure {
        let (key, reason) = error.split_once(": ").unwrap_or((key, error));
        sentence(NodeConfig::refusal(&self.config, &self.set, key, reason))
    }
}

/// Where outsiders are served.
#[derive(Default)]
struct Doors {
    gateway: Option<Gateway>,
    redis: Option<RedisListener>,
}

/// Strangers who connect and say nothing must not keep the log from its files.
fn limit_connections(http: &mut Config, asked: Option<usize>, files: usize) {
    let most = files / 2;
    if asked.is_some_and(|asked| asked > most) {
        tracing::warn!(most, "http.connections_max is more than half of the files that may be open");
    }
    http.connections_max = asked.unwrap_or(CONNECTIONS_MAX).min(most);
}

/// Reads the node's identity from its files whenever a signal comes; one that is not taken leaves everything as it was.
async fn renew(node: Node, files: TlsConfig, mut signals: Renewals) {
    loop {
        signals.next().await;
        let renewed = files.read().map_err(sentence).and_then(|identity| {
            node.renew_identity(&identity).map_err(sentence)?;
            Ok(identity.certificate().serial.clone())
        });
        match renewed {
            Ok(serial) => tracing::info!(node = %node.name(), %serial, "the identity was renewed"),
            Err(failure) => tracing::error!(node = %node.name(), %failure, "the identity was not renewed"),
        }
    }
}

/// Serves the map to outsiders until the end. The caller closes the doors.
async fn serve(
    command: &NodeCommand,
    node: &Node,
    config: &NodeConfig,
    http: Option<Config>,
    end: impl Future<Output = Result<(), Failure>>,
    doors: &mut Doors,
) -> Result<(), Failure> {
    let mut end = pin!(end);
    let mut limits = KvLimits::default();
    if let Some(http) = &config.http {
        limits.value_bytes = http.max_body;
    }
    let cluster = tokio::select! {
        cluster = Cluster::enter(node, entry(config, limits)) => cluster.map_err(sentence)?,
        ended = &mut end => return ended,
    };
    let left = cluster.clone();
    let mut end = pin!(async move {
        tokio::select! {
            ended = end => ended,
            () = left.left() => {
                tracing::info!("shutting down: this node is no member of the cluster any more");
                Ok(())
            }
        }
    });
    let kv = cluster.map().clone();
    let registers = registers(node, &cluster).await?;
    if command.chaos_entities {
        cells::host(node, &cluster).await.map_err(sentence)?;
    }
    let groups = Groups::start(node, kv.clone(), config.peers.keys().cloned(), limits);
    if let Some(redis) = &config.redis {
        let listener = RedisListener::start(redis, node, kv, groups.clone()).await;
        doors.redis = Some(listener.map_err(sentence)?);
    }
    if let (Some(http), Some(given)) = (http, &config.http) {
        let member = Member { registers, ..member(node, config, given, (cluster, groups)) };
        let gateway = doors.gateway.insert(Gateway::start(http, Arc::new(member)).await.map_err(sentence)?);
        // A node without its HTTP would look alive to its peers, and dead to everybody else.
        return tokio::select! {
            ended = &mut end => ended,
            failure = gateway.failed() => Err(sentence(failure)),
        };
    }
    end.await
}

/// The store of registers that every cluster has. The voters of the first map keep it. Nodes without a directory ask the others.
async fn registers(node: &Node, cluster: &Cluster) -> Result<BTreeMap<String, Registers>, Failure> {
    let founders: Vec<&str> = cluster.founders().voters.iter().map(PeerName::as_str).collect();
    let store = match node.registers(STORE, founders).await {
        Err(ServiceError::NoDirectory) => node.remote_registers(STORE),
        store => store.map_err(sentence)?,
    };
    cluster.entrust(&store);
    Ok(BTreeMap::from([(STORE.to_owned(), store)]))
}

/// How the node comes into its cluster. Without `join`, all nodes in the file found the first map unless it names the founders.
fn entry(config: &NodeConfig, limits: KvLimits) -> Entry {
    let others: Vec<PeerName> = config.peers.keys().cloned().collect();
    let mut founders = config.founders.clone();
    if founders.voters.is_empty() && config.join.is_empty() {
        founders.voters = others.iter().chain([&config.node]).cloned().collect();
    }
    let http = config.http.as_ref().map_or_else(String::new, |http| told(http, config.quic));
    Entry { founders, others, limits, profile: Profile { http, ..config.profile.clone() } }
}

/// Where clients reach the node's HTTP. Nothing, if only its own machine can and its peers are elsewhere.
fn told(http: &HttpConfig, quic: SocketAddr) -> String {
    let is_private = http.address.ip().is_loopback() && !quic.ip().is_loopback();
    let scheme = if http.tls.is_some() { "https://" } else { "" };
    if is_private { String::new() } else { format!("{scheme}{}", http.address) }
}

fn member(
    node: &Node,
    config: &NodeConfig,
    http: &HttpConfig,
    (members, groups): (Cluster, Groups),
) -> Member {
    let reached = |peer: &PeerName| (peer.clone(), http.peers.get(peer).cloned());
    Member {
        node: config.node.clone(),
        cluster: config.cluster.clone(),
        peers: config.peers.keys().map(reached).collect(),
        kv: members.map().clone(),
        members,
        registers: BTreeMap::new(),
        groups,
        metrics: node.metrics().clone(),
        transport: node.system().transport().clone(),
        set_aside: node.set_aside(),
        started: Instant::now(),
    }
}

fn sentence(error: impl Display) -> Failure {
    Failure::new(error.to_string())
}

fn setting(text: &str) -> Result<Override, String> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("write KEY=VALUE")?;
    Ok(Override { origin: format!("--set {key}"), key: key.to_owned(), value: value.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_split_at_the_first_equals_sign() {
        let change = setting("listen.http=a=b").unwrap();
        assert_eq!((change.key.as_str(), change.value.as_str()), ("listen.http", "a=b"));
        assert!(setting("listen.http").is_err() && setting("=x").is_err());
    }
}
