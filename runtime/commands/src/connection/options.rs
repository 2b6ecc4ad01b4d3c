//! The options that name the nodes of a command, and HTTP connections to them.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use synod::transport::crypto_provider;
use ureq::Agent;
use ureq::config::{Config, ConfigBuilder};
use ureq::tls::{Certificate, PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::typestate::AgentScope;
use ureq::unversioned::resolver::DefaultResolver;

use super::endpoint::Endpoint;
use super::member_connector::MemberConnector;
use super::token::Bearer;
use crate::duration::seconds;
use crate::failure::Failure;

/// How long one attempt may take before the next node is asked.
const ATTEMPT: Duration = Duration::from_secs(4);
/// How long a download may be silent.
const SILENCE: Duration = Duration::from_secs(60);
/// How long a watch may be silent: a node that has missed two of its heartbeats, which come every ten seconds, hangs.
const WATCH_SILENCE: Duration = Duration::from_secs(25);

/// The options of every command that speaks to nodes.
#[derive(Args, Clone, Debug)]
pub struct Connection {
    /// HTTP addresses of nodes, separated by commas: host:port or https://host:port. A command that needs one node uses the
    /// first that answers. SYNOD_ADDR sets the default.
    #[arg(long, global = true, default_value = default_addresses(), value_name = "ADDRESS,…")]
    pub addr: Endpoints,
    /// PEM file with the authorities for https addresses. Default: the file in SYNOD_CA, or the public authorities.
    #[arg(long, global = true, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// File with the token, for nodes that require one. Instead, SYNOD_TOKEN may hold the token, or SYNOD_TOKEN_FILE name the file.
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Stop retrying after this many seconds. Default 10; 60 for `member`, `backup`, `snapshot` and `kv import`; 120 for `nodes
    /// drain`.
    #[arg(long, global = true, value_name = "SECONDS", value_parser = seconds)]
    pub timeout: Option<Duration>,
}

/// The option of commands that speak of one map, of which a cluster may have several.
#[derive(Args, Clone, Debug, Default)]
pub struct GroupOption {
    /// Use the map of this group (see `synod group`). Default: the cluster's first map.
    #[arg(long, global = true, value_name = "NAME")]
    pub group: Option<String>,
}

/// One or more endpoints, in the order given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints(pub Vec<Endpoint>);

impl Connection {
    /// The same nodes, asked of one map.
    pub fn of(mut self, map: &GroupOption) -> Self {
        self.addr.0.iter_mut().for_each(|endpoint| endpoint.set_group(map.group.as_deref()));
        self
    }

    /// The options with which a command reaches the same nodes and the same map, as a shell takes them.
    pub fn options(&self, map: &GroupOption) -> String {
        let addresses: Vec<String> = self.addr.0.iter().map(Endpoint::base).collect();
        let group = map.group.as_ref().map(|group| format!(" --group {}", quoted(group)));
        let ca = self.ca.as_ref().map(|ca| format!(" --ca {}", quoted(&ca.to_string_lossy())));
        let token = self.token_file.as_ref();
        let token = token.map(|file| format!(" --token-file {}", quoted(&file.to_string_lossy())));
        let rest = [group, ca, token].map(Option::unwrap_or_default).concat();
        format!(" --addr {}{rest}", addresses.join(","))
    }

    /// Connections for requests, pooled.
    ///
    /// # Errors
    /// When the certificates cannot be read.
    pub fn agent(&self) -> Result<Agent, Failure> {
        let attempt = self.timeout.map_or(ATTEMPT, |timeout| timeout.min(ATTEMPT));
        self.build(Config::builder().timeout_per_call(Some(attempt)))
    }

    /// As [`agent`](Self::agent), for members that the given nodes have named.
    ///
    /// # Errors
    /// When the certificates cannot be read.
    pub fn agent_for(&self, members: &[Endpoint]) -> Result<Agent, Failure> {
        // The token goes only by the schemes that the user has given.
        let is_given = |member: &&Endpoint| self.addr.0.iter().any(|it| it.scheme() == member.scheme());
        let addr = Endpoints(members.iter().filter(is_given).cloned().collect());
        Self { addr, ..self.clone() }.agent()
    }

    /// Connections for requests that may each take so long.
    ///
    /// # Errors
    /// When the certificates cannot be read.
    pub fn agent_with_timeout(&self, time_limit: Duration) -> Result<Agent, Failure> {
        self.build(Config::builder().timeout_per_call(Some(time_limit)))
    }

    /// Connections for answers that begin at once and then go on.
    ///
    /// # Errors
    /// When the certificates cannot be read.
    pub fn watcher(&self) -> Result<Agent, Failure> {
        let config = Config::builder().timeout_per_read(Some(WATCH_SILENCE));
        self.build(config.timeout_recv_response(Some(ATTEMPT)))
    }

    /// Connections for answers that begin within `time_limit` and may then go on.
    ///
    /// # Errors
    /// When the certificates cannot be read.
    pub fn downloader(&self, time_limit: Duration) -> Result<Agent, Failure> {
        let config = Config::builder().timeout_per_read(Some(SILENCE));
        self.build(config.timeout_recv_response(Some(time_limit)))
    }

    fn build(&self, config: ConfigBuilder<AgentScope>) -> Result<Agent, Failure> {
        let config = config
            .http_status_as_error(false)
            .tls_config(trusting_roots(RootCerts::WebPki))
            .proxy(None)
            .max_redirects(0)
            .max_idle_connections(512)
            .max_idle_connections_per_host(256)
            .timeout_connect(Some(Duration::from_secs(1)));
        let schemes = self.addr.0.iter().map(Endpoint::scheme).collect();
        let config = match Bearer::find(self.token_file.as_deref(), schemes)? {
            Some(bearer) => config.middleware(bearer),
            None => config,
        };
        let variable = std::env::var_os("SYNOD_CA").filter(|it| !it.is_empty()).map(PathBuf::from);
        let Some(path) = self.ca.clone().or(variable) else { return Ok(config.build().new_agent()) };
        let pem = read_certificates(&path)?;
        let config = config.tls_config(trusting_pem(&pem, &path)?).build();
        let connector = MemberConnector::new(self.addr.0.clone(), cluster_of(&pem));
        Ok(Agent::with_parts(config, connector, DefaultResolver::default()))
    }
}

impl FromStr for Endpoints {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        text.split(',').map(|part| part.trim().parse()).collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for Endpoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.0.iter().map(Endpoint::to_string).collect();
        f.write_str(&names.join(", "))
    }
}

/// clap needs a text that lives as long as the program. It asks only while it reads the command line.
fn default_addresses() -> &'static str {
    match std::env::var("SYNOD_ADDR") {
        Ok(addresses) if !addresses.is_empty() => addresses.leak(),
        Ok(_) | Err(_) => "127.0.0.1:8080",
    }
}

/// A word as a shell takes it.
fn quoted(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:,@%+=".contains(&byte);
    if word.bytes().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

/// TLS that trusts only the authorities in this file.
pub(crate) fn trusting(path: &Path) -> Result<TlsConfig, Failure> {
    trusting_pem(&read_certificates(path)?, path)
}

/// It names its provider. Otherwise ureq takes the default of the process, which belongs to the program.
pub(crate) fn trusting_roots(roots: RootCerts) -> TlsConfig {
    TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(crypto_provider()))
        .root_certs(roots)
        .build()
}

fn read_certificates(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|error| Failure::at(path, "read the certificates", error))
}

/// The cluster for which all these authorities were made, if there is one.
fn cluster_of(pem: &[u8]) -> Option<String> {
    let authorities = synod::transport::Certificate::inspect(&String::from_utf8_lossy(pem), "--ca").ok()?;
    let cluster = &authorities.first()?.authority_of;
    cluster.clone().filter(|_| authorities.iter().all(|it| it.authority_of == *cluster))
}

fn trusting_pem(pem: &[u8], path: &Path) -> Result<TlsConfig, Failure> {
    let roots = certificates(pem).map_err(|error| Failure::at(path, "read the certificates", error))?;
    Ok(trusting_roots(RootCerts::new_with_certs(&roots)))
}

fn certificates(pem: &[u8]) -> Result<Vec<Certificate<'static>>, String> {
    let mut found = Vec::new();
    for item in parse_pem(pem) {
        if let PemItem::Certificate(certificate) = item.map_err(|error| error.to_string())? {
            found.push(certificate);
        }
    }
    if found.is_empty() { Err("it holds no certificate".into()) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_addresses_keep_their_order() {
        let endpoints: Endpoints = "127.0.0.1:8080, https://node-2.example:443/".parse().unwrap();
        assert_eq!(endpoints.0[0].url("/kv/a"), "http://127.0.0.1:8080/kv/a");
        assert_eq!(endpoints.0[1].url("/kv/a"), "https://node-2.example:443/kv/a");
        assert!("[::1]:8080".parse::<Endpoint>().is_ok());
    }

    #[test]
    fn a_group_stands_before_the_path() {
        let mut endpoint: Endpoint = "127.0.0.1:8080".parse().unwrap();
        endpoint.set_group(Some("a/b"));
        assert_eq!(endpoint.url("/kv/a"), "http://127.0.0.1:8080/groups/a%2Fb/kv/a");
        assert_eq!(endpoint.to_string(), "127.0.0.1:8080");
    }

    #[test]
    fn options_reach_the_same_nodes_when_they_are_typed_again() {
        let connection = Connection {
            addr: "127.0.0.1:8080,https://node-2.example:443".parse().unwrap(),
            ca: Some("it's here/ca.pem".into()),
            token_file: Some("token".into()),
            timeout: None,
        };
        let map = GroupOption { group: Some("orders".to_owned()) };
        assert_eq!(
            connection.options(&map),
            r" --addr 127.0.0.1:8080,https://node-2.example:443 --group orders --ca 'it'\''s here/ca.pem' --token-file token"
        );
    }

    #[test]
    fn what_is_no_address_is_refused_by_name() {
        for bad in [
            "",
            "8080",
            ":8080",
            "host",
            "host:port",
            "host:0",
            "host:70000",
            "host:1/path",
            "ftp://host:1",
            "a b:1",
        ] {
            let error = bad.parse::<Endpoints>().expect_err(bad);
            assert!(error.to_string().contains(&format!("{bad:?}")), "{error}");
        }
    }
}
