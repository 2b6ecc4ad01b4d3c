//! The ports of a node beside QUIC: the operator's HTTP, Redis, and the program's own.

use std::future::pending;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use synod::node::{HttpConfig, Node, NodeConfig, RedisConfig};
use synod::protocols::small_code::CollectMap;
use synod::transport::PeerName;
use synod_commands::failure::Failure;
use synod_http::internal::ReloadingTls;
use synod_http::{Config, Gateway, Member, Route};
use synod_redis::RedisListener;
use tokio::time::Instant;

use crate::process::file_limit;
use crate::process::options::NodeFile;
use crate::self_registration::{ProgramName, SelfRegistration};
use crate::server::{Server, Serving};
use crate::settings::Settings;
use crate::startup::Services;

/// How many HTTP connections may be open at a time unless the file says otherwise.
const CONNECTIONS_MAX: usize = 10_000;
const CONNECTIONS_MIN: usize = 4;
/// How long a client of the program may take none of the bytes that wait for it, unless the file says otherwise.
const WRITE_TIMEOUT_MS: u64 = 30_000;
const WRITE_TIMEOUT_MAX_MS: u64 = 86_400_000;

/// The listeners of a node, before and after their start.
#[derive(Default)]
pub(crate) struct Listeners {
    http: Option<Config>,
    /// The routes of features, for the gateway.
    routes: Vec<Route>,
    /// Bound before the node starts. It refuses connections until the program is ready.
    bound: Option<(Server, TcpListener)>,
    /// Of the program's port.
    tls: Option<Arc<ReloadingTls>>,
    /// Maximum number of connections to the program's routes.
    connections_max: usize,
    /// Maximum number of Redis clients that leaves files for the log and for `/healthz`.
    redis_connections_max: usize,
    gateway: Option<Gateway>,
    redis: Option<RedisListener>,
    program: Option<Serving>,
    /// Under which the program's port is registered.
    name: ProgramName,
    registration: Option<SelfRegistration>,
}

/// The keys of `[listen]` that `NodeConfig` skips.
#[derive(Deserialize)]
struct Listen {
    app: Option<SocketAddr>,
    app_certificate: Option<PathBuf>,
    app_key: Option<PathBuf>,
    app_connections_max: Option<usize>,
    app_write_timeout_ms: Option<u64>,
}

impl Listeners {
    /// Checks the listeners' settings and files, and binds the program's port.
    pub(crate) fn prepare(
        file: &NodeFile,
        config: &NodeConfig,
        name: ProgramName,
        server: Option<Server>,
        routes: Vec<Route>,
    ) -> Result<Self, Failure> {
        let http = config.http.as_ref().map(Config::new).transpose();
        let mut http = http.map_err(|error| file.refusal(&error.to_string(), "listen.http"))?;
        if let Some(redis) = &config.redis {
            RedisListener::check(redis).map_err(|error| file.refusal(&error.to_string(), "listen.redis"))?;
        }
        let files = file_limit::raise_limit();
        if let Some(http) = &mut http {
            Gateway::check(http).map_err(Failure::of)?;
            limit_connections(http, config.http.as_ref().and_then(|http| http.connections_max), files);
        }
        let listen: Listen = file.section("listen")?;
        let tls = program_tls(file, &listen, server.as_ref())?;
        let connections_max = program_connections(file, &listen, server.as_ref(), files)?;
        let write_timeout = program_write_timeout(file, &listen)?;
        let bound = match (server, listen.app) {
            (Some(server), Some(address)) => Some((server, crate::server::bind(address, write_timeout)?)),
            (Some(_), None) => {
                tracing::warn!("listen.app is not set, so this node does not serve the program's routes");
                None
            }
            (None, _) => None,
        };
        let redis_connections_max = files / 4;
        Ok(Self { http, routes, bound, tls, connections_max, redis_connections_max, name, ..Self::default() })
    }

    /// Starts all listeners. The operator's is the last, so that `/readyz` also covers the others.
    pub(crate) async fn start(
        &mut self,
        node: &Node,
        config: &NodeConfig,
        services: Services,
        settings: Arc<dyn Settings>,
    ) -> Result<(), Failure> {
        if let Some((server, listener)) = self.bound.take() {
            let address =
                listener.local_addr().map_err(|error| Failure::new(format!("listen.app: {error}")))?;
            self.program =
                Some(server.start(listener, self.tls.take(), node, settings, self.connections_max)?);
            self.registration = SelfRegistration::start(node, self.name, address);
        }
        if let Some(redis) = &config.redis {
            let redis = &limit_redis(redis, self.redis_connections_max);
            let (map, groups) = (services.cluster.map().clone(), services.groups.clone());
            let started = RedisListener::start(redis, node, map, groups).await;
            self.redis = Some(started.map_err(Failure::of)?);
        }
        if let (Some(http), Some(given)) = (self.http.take(), &config.http) {
            let member = Arc::new(member(node, config, given, services));
            let started = Gateway::start_with(http, member, std::mem::take(&mut self.routes)).await;
            self.gateway = Some(started.map_err(Failure::of)?);
        }
        Ok(())
    }

    /// Completes when a listener has ended by itself. Such a node would look alive to its peers, and dead to its clients.
    pub(crate) async fn failed(&mut self) -> Failure {
        let gateway = async {
            let Some(gateway) = &mut self.gateway else { return pending().await };
            Failure::of(gateway.failed().await)
        };
        let program = async {
            let Some(program) = &mut self.program else { return pending().await };
            program.failed().await
        };
        tokio::select! {
            failure = gateway => failure,
            failure = program => failure,
        }
    }

    /// Announces the node's shutdown, and leaves the registry. Then accepts no more connections, and lets open requests finish.
    pub(crate) async fn stop(mut self, node: &Node) {
        if let Some(program) = &mut self.program {
            program.prepare_stop().await;
        }
        node.announce_shutdown();
        if let Some(registration) = self.registration {
            registration.leave().await;
        }
        if let Some(program) = self.program {
            program.stop().await;
        }
        if let Some(redis) = self.redis {
            redis.stop().await;
        }
        if let Some(gateway) = self.gateway {
            gateway.stop().await;
        }
    }
}

fn program_tls(
    file: &NodeFile,
    listen: &Listen,
    server: Option<&Server>,
) -> Result<Option<Arc<ReloadingTls>>, Failure> {
    const KEY: &str = "listen.app_certificate";
    let refusal = |reason: &str| Failure::of(NodeConfig::refusal(&file.path, &file.set, KEY, reason));
    let folder = file.path.parent().unwrap_or(Path::new("."));
    match (server, listen.app_certificate.as_ref().zip(listen.app_key.as_ref())) {
        _ if listen.app_certificate.is_some() != listen.app_key.is_some() => {
            Err(refusal("set it together with listen.app_key"))
        }
        (_, None) => Ok(None),
        (None, _) => {
            tracing::warn!(
                "{KEY} has no effect without routes of the program: the gateway takes proxy.certificate"
            );
            Ok(None)
        }
        (Some(Server::Own(_)), Some(_)) => Err(refusal("does not apply to the server of App::serve")),
        (Some(Server::Routes(_)), Some((certificate, key))) => {
            ReloadingTls::load(KEY, folder.join(certificate), folder.join(key))
                .map(Some)
                .map_err(|error| refusal(&error.to_string()))
        }
    }
}

fn program_connections(
    file: &NodeFile,
    listen: &Listen,
    server: Option<&Server>,
    files: usize,
) -> Result<usize, Failure> {
    const KEY: &str = "listen.app_connections_max";
    let refusal = |reason: &str| Failure::of(NodeConfig::refusal(&file.path, &file.set, KEY, reason));
    let most = (files / 4).max(CONNECTIONS_MIN);
    let Some(asked) = listen.app_connections_max else { return Ok(CONNECTIONS_MAX.min(most)) };
    if asked < CONNECTIONS_MIN {
        return Err(refusal(&format!("it has to be at least {CONNECTIONS_MIN}")));
    }
    if matches!(server, Some(Server::Own(_))) {
        return Err(refusal("does not apply to the server of App::serve"));
    }
    if asked > most {
        tracing::warn!(
            most,
            "{KEY} is lowered to a quarter of the files that may be open: raise `ulimit -n`"
        );
    }
    Ok(asked.min(most))
}

fn program_write_timeout(file: &NodeFile, listen: &Listen) -> Result<Duration, Failure> {
    let timeout_ms = listen.app_write_timeout_ms.unwrap_or(WRITE_TIMEOUT_MS);
    if timeout_ms > WRITE_TIMEOUT_MAX_MS {
        let reason = format!("the maximum is {WRITE_TIMEOUT_MAX_MS}, and 0 turns the timeout off");
        return Err(Failure::of(NodeConfig::refusal(
            &file.path,
            &file.set,
            "listen.app_write_timeout_ms",
            &reason,
        )));
    }
    Ok(Duration::from_millis(timeout_ms))
}

/// Strangers who connect and say nothing must not keep the log from its files.
fn limit_connections(http: &mut Config, asked: Option<usize>, files: usize) {
    let most = files / 2;
    if asked.is_some_and(|asked| asked > most) {
        tracing::warn!(most, "http.connections_max is more than half of the files that may be open");
    }
    http.connections_max = asked.unwrap_or(CONNECTIONS_MAX).min(most);
}

fn limit_redis(redis: &RedisConfig, most: usize) -> RedisConfig {
    if redis.connections_max > most {
        tracing::warn!(
            most,
            "redis.connections_max is lowered to a quarter of the files that may be open: raise `ulimit -n`"
        );
    }
    RedisConfig { connections_max: redis.connections_max.min(most), ..redis.clone() }
}

fn member(node: &Node, config: &NodeConfig, http: &HttpConfig, services: Services) -> Member {
    let Services { cluster: members, registers, groups } = services;
    let reached = |peer: &PeerName| (peer.clone(), http.peers.get(peer).cloned());
    Member {
        node: config.node.clone(),
        cluster: config.cluster.clone(),
        peers: config.peers.keys().map(reached).collect_map(),
        kv: members.map().clone(),
        members,
        registers,
        groups,
        metrics: node.metrics().clone(),
        transport: node.system().transport().clone(),
        set_aside: node.set_aside(),
        started: Instant::now(),
    }
}
