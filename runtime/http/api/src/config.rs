//! The settings of a node's HTTP: where it listens, how it is protected, how much and how long it takes.
//!
//! A [`Config`] that exists is a good one. It opens nothing.

use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use synod::internal::cluster::kv::VALUE_LIMIT;
use synod::node::{BackupAccess, HttpConfig};

/// The settings of a node's HTTP. Start from [`Config::loopback`] or [`Config::new`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub(crate) bind: SocketAddr,
    pub(crate) credential: Option<Credential>,
    /// Names of hosts that may be this node, beside its addresses and those in its certificate.
    pub(crate) names: Vec<String>,
    /// Whether every request needs one of these hosts, and not only administration.
    pub(crate) checks_every_host: bool,
    pub(crate) body_limit: usize,
    pub(crate) backup: BackupAccess,
    /// Who may change the members.
    pub(crate) members: BackupAccess,
    /// The file that says who may do what; without it everybody may do everything. It is read again when it changes.
    pub tokens: Option<PathBuf>,
    /// How long a request may take that does not say so itself.
    pub timeout: Duration,
    /// How long a request may take at most, whatever it says.
    pub timeout_max: Duration,
    /// How often a silent watch says that it lives; shorter than what stands between clients and nodes takes for dead.
    pub heartbeat: Duration,
    /// How long requests may go on after a stop, in whole seconds and at least one.
    pub grace: Duration,
    /// The number of threads that serve connections; more than two pay off with TLS and many connections.
    pub workers: NonZeroUsize,
    /// How many connections may be open at a time, all workers together; whoever comes then waits. Watches have three quarters of them, so that
    /// others get through. Far fewer than the files that the process may open: its log needs some of them.
    pub connections_max: usize,
}

/// Files that make HTTP into HTTPS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Credential {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    /// Who issues the certificates by which clients may prove themselves.
    pub(crate) client_authority: Option<PathBuf>,
}

/// Why HTTP cannot be served as configured.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// Everybody on the network could read and write.
    #[error(
        "listen.http: {0} is reachable from other machines; give http.certificate and http.key, or write \
         http.allow_clear_text = true to serve it unprotected"
    )]
    Unprotected(SocketAddr),
    /// Everybody on the network could read and write without a token.
    #[error(
        "listen.http: {0} is reachable from other machines, and would admit everybody to all data: set http.tokens, \
         or write http.allow_everybody = true and http.hosts if the network protects the port"
    )]
    NoTokens(SocketAddr),
    /// Any web page in a browser on the network could read and write.
    #[error(
        "listen.http: {0} admits everybody, and so also web pages of other sites: list the names by which clients \
         call this node in http.hosts, or write http.hosts = [] if they use only addresses"
    )]
    NoHosts(SocketAddr),
    /// No value could be written.
    #[error("http.max_body_bytes: it must not be zero")]
    NoBody,
    /// Certificates of clients would be asked for and mean nothing.
    #[error(
        "http.client_authority: it needs http.certificate and http.key, and http.tokens to say what clients may do"
    )]
    NoUseOfAuthority,
    /// Watches could take every connection.
    #[error("http.connections_max: it has to be at least 4")]
    FewConnections,
}

impl Config {
    /// The settings for 127.0.0.1 at `port`; port 0 lets the operating system choose.
    #[must_use]
    pub fn loopback(port: u16) -> Self {
        Self {
            bind: (Ipv4Addr::LOCALHOST, port).into(),
            credential: None,
            names: Vec::new(),
            checks_every_host: true,
            body_limit: VALUE_LIMIT,
            backup: BackupAccess::default(),
            members: BackupAccess::default(),
            tokens: None,
            timeout: Duration::from_secs(5),
            timeout_max: Duration::from_secs(60),
            heartbeat: Duration::from_secs(10),
            grace: Duration::from_secs(5),
            workers: NonZeroUsize::MIN.saturating_add(1),
            connections_max: 512,
        }
    }

    /// The settings that a node's configuration gives.
    ///
    /// # Errors
    /// [`ConfigError`] names the key at fault.
    pub fn new(http: &HttpConfig) -> Result<Self, ConfigError> {
        let is_loopback = http.address.ip().to_canonical().is_loopback();
        if !is_loopback {
            check_exposure(http)?;
        }
        if http.max_body == 0 {
            return Err(ConfigError::NoBody);
        }
        if http.connections_max.is_some_and(|most| most < 4) {
            return Err(ConfigError::FewConnections);
        }
        if http.client_authority.is_some() && (http.tls.is_none() || http.tokens.is_none()) {
            return Err(ConfigError::NoUseOfAuthority);
        }
        let client_authority = http.client_authority.clone();
        let credential =
            http.tls.clone().map(|(certificate, key)| Credential { certificate, key, client_authority });
        // Several nodes may share a machine, and the table may name this very node.
        let of_peers = http.peers.values().filter_map(|endpoint| host_of(endpoint)).map(str::to_owned);
        let names = of_peers.chain(http.hosts.iter().flatten().cloned()).collect();
        let defaults = Self::loopback(0);
        Ok(Self {
            bind: http.address,
            credential,
            names,
            checks_every_host: is_loopback || http.hosts.is_some(),
            body_limit: http.max_body,
            backup: http.backup,
            members: http.members,
            tokens: http.tokens.clone(),
            connections_max: http.connections_max.unwrap_or(defaults.connections_max),
            ..defaults
        })
    }

    /// How many connections each worker may have open at a time.
    pub(crate) fn connections_each(&self) -> usize {
        (self.connections_max / self.workers).max(1)
    }

    /// How many watches there may be at a time: each keeps a connection for as long as it likes.
    pub(crate) fn watches_max(&self) -> usize {
        // What is left when the workers have equal shares is nobody's.
        let connections = self.connections_each() * self.workers.get();
        connections - connections / 4
    }

    /// Where to listen.
    #[must_use]
    pub fn bind(&self) -> SocketAddr {
        self.bind
    }
}

/// Checks the protection of a port that other machines reach.
fn check_exposure(http: &HttpConfig) -> Result<(), ConfigError> {
    if http.tls.is_none() && !http.allow_clear_text {
        return Err(ConfigError::Unprotected(http.address));
    }
    if http.tokens.is_some() {
        return Ok(());
    }
    if !http.allow_everybody {
        return Err(ConfigError::NoTokens(http.address));
    }
    if http.hosts.is_none() {
        return Err(ConfigError::NoHosts(http.address));
    }
    Ok(())
}

/// `endpoint` is `HOST:PORT`, perhaps after a scheme.
fn host_of(endpoint: &str) -> Option<&str> {
    let bare = endpoint.split_once("://").map_or(endpoint, |(_, bare)| bare);
    bare.rsplit_once(':').map(|(host, _)| host)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use synod::transport::PeerName;

    use super::*;

    fn http(address: &str) -> HttpConfig {
        let address = address.parse().unwrap();
        HttpConfig {
            address,
            allow_clear_text: false,
            allow_everybody: true,
            hosts: Some(Vec::new()),
            tls: None,
            max_body: 10,
            connections_max: Some(400),
            peers: BTreeMap::new(),
            backup: BackupAccess::Loopback,
            members: BackupAccess::Loopback,
            tokens: None,
            client_authority: None,
        }
    }

    #[test]
    fn beyond_loopback_a_port_needs_tokens_or_a_setting_and_its_hosts() {
        for address in ["0.0.0.0:8080", "[::]:8080", "192.0.2.1:443"] {
            let tls = Some(("a.pem".into(), "b.pem".into()));
            let plain = HttpConfig { tls, allow_everybody: false, hosts: None, ..http(address) };
            let checks_host = |http: HttpConfig| Config::new(&http).map(|it| it.checks_every_host);
            assert_eq!(checks_host(plain.clone()), Err(ConfigError::NoTokens(plain.address)));
            let named = HttpConfig { hosts: Some(Vec::new()), ..plain.clone() };
            assert_eq!(checks_host(named.clone()), Err(ConfigError::NoTokens(plain.address)));
            let open = HttpConfig { allow_everybody: true, ..plain.clone() };
            assert_eq!(checks_host(open), Err(ConfigError::NoHosts(plain.address)));
            assert_eq!(checks_host(HttpConfig { allow_everybody: true, ..named }), Ok(true));
            assert_eq!(checks_host(HttpConfig { tokens: Some("a.toml".into()), ..plain }), Ok(false));
        }
    }

    #[test]
    fn on_loopback_the_host_is_checked_without_a_setting() {
        let peers = [("a", "a.example:1"), ("b", "https://b.example:1")];
        let peers = peers.map(|(name, at)| (PeerName::new(name).unwrap(), at.to_owned())).into();
        let plain = HttpConfig { peers, allow_everybody: false, hosts: None, ..http("127.0.0.1:1") };
        let config = Config::new(&plain).unwrap();
        assert!(config.checks_every_host);
        assert_eq!(config.names, ["a.example", "b.example"]);
    }

    #[test]
    fn beyond_loopback_needs_protection_or_a_word() {
        let refusal = Config::new(&http("0.0.0.0:8080")).unwrap_err();
        assert_eq!(refusal, ConfigError::Unprotected("0.0.0.0:8080".parse().unwrap()));
        assert!(refusal.to_string().contains("http.allow_clear_text = true"));
        assert!(Config::new(&HttpConfig { allow_clear_text: true, ..http("0.0.0.0:8080") }).is_ok());
        let files = Some(("a.pem".into(), "b.pem".into()));
        let protected = Config::new(&HttpConfig { tls: files, ..http("192.0.2.1:443") }).unwrap();
        assert_eq!(protected.credential.unwrap().key, PathBuf::from("b.pem"));
        assert!(Config::new(&http("[::1]:8080")).is_ok());
        assert_eq!(Config::new(&http("127.0.0.1:1")).unwrap().body_limit, 10);
        assert_eq!(Config::new(&HttpConfig { max_body: 0, ..http("127.0.0.1:1") }), Err(ConfigError::NoBody));
        assert_eq!(Config::new(&http("127.0.0.1:1")).unwrap().watches_max(), 300);
        let watches = |connections_max| Config { connections_max, ..Config::loopback(0) }.watches_max();
        assert_eq!([4, 5, 7, 8].map(watches), [3, 3, 5, 6], "two workers have equal shares");
        let asking = HttpConfig { client_authority: Some("ca.pem".into()), ..http("127.0.0.1:1") };
        assert_eq!(Config::new(&asking), Err(ConfigError::NoUseOfAuthority));
        let few = Config::new(&HttpConfig { connections_max: Some(3), ..http("127.0.0.1:1") });
        assert_eq!(few, Err(ConfigError::FewConnections));
    }
}
