//! The configuration file of a node: TOML, with overrides from the environment and the command line.
//!
//! Reading is parsing: what comes out is complete and possible, or an error that names file, line or key, and reason.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;
use synod_storage::DamagedLog;
use synod_transport::{PeerName, check_endpoint};
use toml::de::{DeTable, Deserializer};

use crate::node::config::{
    BackupAccess, ConfigError, HttpConfig, KvConfig, LinkConfig, NodeConfig, Override, RaftConfig, TlsConfig,
};
use crate::node::founders::Founders;
use crate::node::overrides::{APP, check_section, from_environment, is_in_section, put, set};
use crate::node::profile::Profile;
use crate::node::redis::Redis;
use crate::node::value_errors::{ValueErrors, flaw, told};

impl NodeConfig {
    /// Reads a file, then the environment (`SYNOD_LISTEN_QUIC` for `listen.quic`), then the given overrides; the last one wins.
    ///
    /// Relative paths in the file are relative to the file's directory.
    ///
    /// # Errors
    /// [`ConfigError`] names the file or variable, the key and the reason.
    pub fn from_file(path: &Path, overrides: &[Override]) -> Result<Self, ConfigError> {
        Self::from_file_skipping(&[], path, overrides)
    }

    /// As [`NodeConfig::from_file`], for a file with `sections` that features read by [`NodeConfig::section_from_file`].
    ///
    /// # Errors
    /// Also if the name of a section is not made of a-z and 0-9, or is one of the node's own.
    pub fn from_file_skipping(
        sections: &[&str],
        path: &Path,
        overrides: &[Override],
    ) -> Result<Self, ConfigError> {
        let text = fs::read_to_string(path)
            .map_err(|source| ConfigError::Read { path: path.to_path_buf(), source })?;
        let base = path.parent().unwrap_or(Path::new("."));
        let overrides = with_environment(overrides, sections)?;
        Self::parse_skipping(sections, &text, &path.display().to_string(), base, &overrides)
    }

    /// What is wrong with a value for whoever uses it, though it could be read. Blames the variable or override that set it, or else the
    /// file.
    #[must_use]
    pub fn refusal(path: &Path, overrides: &[Override], key: &str, reason: &str) -> ConfigError {
        let refusal = ValueErrors { origin: &path.display().to_string() }.about(key, reason);
        refusal.of_its_origin(&with_environment(overrides, &[]).unwrap_or_default())
    }

    /// Parses a configuration. `origin` names it in errors, `base` is what relative paths are relative to.
    ///
    /// # Errors
    /// [`ConfigError`] names the origin, the key and the reason.
    pub fn parse(text: &str, origin: &str, base: &Path, overrides: &[Override]) -> Result<Self, ConfigError> {
        Self::parse_skipping(&[], text, origin, base, overrides)
    }

    fn parse_skipping(
        sections: &[&str],
        text: &str,
        origin: &str,
        base: &Path,
        overrides: &[Override],
    ) -> Result<Self, ConfigError> {
        sections.iter().try_for_each(|name| check_section(name))?;
        let syntax = |error: toml::de::Error| ConfigError::Syntax {
            origin: origin.into(),
            reason: told(text, &error),
        };
        let mut table: toml::Table = toml::from_str(text).map_err(syntax)?;
        table.retain(|key, _| key != APP && !sections.contains(&key));
        for change in overrides.iter().filter(|change| !is_in_section(&change.key, sections)) {
            set(&mut table, change, |value| fits(&change.key, value))?;
        }
        let file: FileConfig = table.clone().try_into().map_err(|error: toml::de::Error| {
            // Read from the text, the same error tells the line.
            let direct = error_with_line(text, sections);
            let direct = direct.filter(|direct| overrides.is_empty() || direct.message() == error.message());
            syntax(direct.unwrap_or(error))
        })?;
        let checked = match flaw("", &toml::Value::Table(table)) {
            Some((key, reason)) => Err(ValueErrors { origin }.about(&key, reason)),
            None => file.check(origin, base),
        };
        checked.map_err(|error| error.of_its_origin(overrides))
    }
}

#[expect(clippy::disallowed_methods, reason = "the one place where the environment is read")]
pub(super) fn with_environment(
    overrides: &[Override],
    sections: &[&str],
) -> Result<Vec<Override>, ConfigError> {
    let mut all = from_environment(std::env::vars_os(), sections)?;
    all.extend_from_slice(overrides);
    Ok(all)
}

/// The first error of a file outside `sections`, with its position.
fn error_with_line(text: &str, sections: &[&str]) -> Option<toml::de::Error> {
    let mut table = DeTable::parse(text).ok()?;
    for section in sections {
        table.get_mut().remove(*section);
    }
    FileConfig::deserialize(Deserializer::from(table)).err()
}

/// The keys that have no default. Not parsed: it is made anew for every override.
fn least() -> toml::Table {
    toml::toml! {
        cluster = "a"
        node = "a"
        directory = "a"
        listen = { quic = "a" }
        tls = { authority = "a", certificate = "a", key = "a" }
    }
}

/// Whether a key takes a value, as far as its type goes.
fn fits(key: &str, value: &toml::Value) -> Result<(), String> {
    let mut table = least();
    put(&mut table, key, value.clone()).map_err(|part| format!("{part} is not a table"))?;
    let read = table.try_into::<FileConfig>();
    read.map(drop).map_err(|error| error.message().replace('\n', " "))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FileConfig {
    cluster: String,
    node: String,
    directory: PathBuf,
    #[serde(default)]
    damaged_log: DamagedLog,
    listen: Listen,
    #[serde(default)]
    http: Http,
    #[serde(default)]
    redis: Redis,
    tls: Tls,
    #[serde(default)]
    peers: BTreeMap<String, String>,
    #[serde(default)]
    members: Members,
    #[serde(default)]
    raft: RaftConfig,
    #[serde(default)]
    link: LinkConfig,
    #[serde(default)]
    kv: KvSection,
    #[serde(default)]
    join: OneOrMany,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    roles: OneOrMany,
    #[serde(default, rename = "app")]
    _app: IgnoredAny,
}

/// Texts, or one alone.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a text, or a list of texts")]
enum OneOrMany {
    One(String),
    Several(Vec<String>),
}

impl Default for OneOrMany {
    fn default() -> Self {
        Self::Several(Vec::new())
    }
}

impl OneOrMany {
    fn texts(self) -> Vec<String> {
        match self {
            Self::One(text) => vec![text],
            Self::Several(texts) => texts,
        }
    }
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default, expecting = "struct Kv")]
struct KvSection {
    clients: bool,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
struct Members {
    voters: Vec<String>,
    witnesses: Vec<String>,
    /// `NodeConfig` has no field for it. Programs read it as a section.
    #[serde(rename = "found_with_majority")]
    _found_with_majority: bool,
    #[serde(rename = "repair_after_ms")]
    _repair_after_ms: u64,
    #[serde(rename = "rejoin")]
    _rejoin: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listen {
    quic: String,
    http: Option<String>,
    #[serde(rename = "probe")]
    _probe: Option<String>,
    redis: Option<String>,
    app: Option<String>,
    #[serde(rename = "app_certificate")]
    _app_certificate: Option<String>,
    #[serde(rename = "app_key")]
    _app_key: Option<String>,
    #[serde(rename = "app_connections_max")]
    _app_connections_max: Option<usize>,
    #[serde(rename = "app_write_timeout_ms")]
    _app_write_timeout_ms: Option<u64>,
    #[serde(rename = "trusted_proxies")]
    _trusted_proxies: Option<OneOrMany>,
    advertise: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Http {
    allow_clear_text: bool,
    allow_everybody: bool,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    max_body_bytes: usize,
    connections_max: Option<usize>,
    peers: BTreeMap<String, String>,
    hosts: Option<OneOrMany>,
    backup: String,
    members: String,
    tokens: Option<PathBuf>,
    client_authority: Option<PathBuf>,
}

impl Default for Http {
    fn default() -> Self {
        Self {
            allow_clear_text: false,
            allow_everybody: false,
            certificate: None,
            key: None,
            max_body_bytes: 1 << 20,
            connections_max: None,
            peers: BTreeMap::new(),
            hosts: None,
            backup: "loopback".into(),
            members: "loopback".into(),
            tokens: None,
            client_authority: None,
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Tls {
    authority: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
    #[serde(default)]
    revoked: Option<PathBuf>,
}

impl FileConfig {
    fn check(self, origin: &str, base: &Path) -> Result<NodeConfig, ConfigError> {
        let errors = ValueErrors { origin };
        errors.name("cluster", &self.cluster)?;
        let node = errors.name("node", &self.node)?;
        let peers = check_peers(self.peers, &node, &errors)?;
        let join = self.join.texts();
        for endpoint in &join {
            check_endpoint(endpoint).map_err(|error| errors.about("join", error.to_string()))?;
        }
        if let Some(endpoint) = &self.listen.advertise {
            check_endpoint(endpoint).map_err(|error| errors.about("listen.advertise", error.to_string()))?;
        }
        if let Some(address) = &self.listen.app {
            errors.address("listen.app", address)?;
        }
        let profile = Profile {
            endpoint: self.listen.advertise,
            zone: self.zone,
            roles: self.roles.texts(),
            ..Profile::default()
        };
        profile.check().map_err(|reason| errors.about("roles", reason))?;
        let mut everybody: Vec<PeerName> = peers.keys().chain([&node]).cloned().collect();
        if !join.is_empty() {
            // The node that answers tells their addresses.
            let named = self.members.voters.iter().chain(&self.members.witnesses);
            everybody.extend(named.filter_map(|name| PeerName::new(name)));
        }
        let redis = match &self.listen.redis {
            Some(text) => {
                let address = errors.address("listen.redis", text)?;
                Some(self.redis.check(address, self.http.tokens.as_deref(), base, &errors)?)
            }
            None => None,
        };
        Ok(NodeConfig {
            redis,
            quic: errors.address("listen.quic", &self.listen.quic)?,
            http: match &self.listen.http {
                Some(text) => Some(self.http.check(errors.address("listen.http", text)?, base, &errors)?),
                None => None,
            },
            founders: Founders::new(&self.members.voters, &self.members.witnesses, &everybody)
                .map_err(|(list, reason)| errors.about(&format!("members.{list}"), reason))?,
            peers,
            join,
            profile,
            raft: self.raft.check(&errors)?,
            link: self.link.check(&errors)?,
            kv: KvConfig { clients: self.kv.clients },
            tls: TlsConfig {
                authority: base.join(self.tls.authority),
                certificate: base.join(self.tls.certificate),
                key: base.join(self.tls.key),
                revoked: self.tls.revoked.map(|list| base.join(list)),
            },
            directory: base.join(self.directory),
            damaged_log: self.damaged_log,
            cluster: self.cluster,
            node,
        })
    }
}

impl Http {
    fn check(
        self,
        address: SocketAddr,
        base: &Path,
        errors: &ValueErrors<'_>,
    ) -> Result<HttpConfig, ConfigError> {
        let tls = match (self.certificate, self.key) {
            (Some(certificate), Some(key)) => Some((base.join(certificate), base.join(key))),
            (None, None) => None,
            (Some(_), None) => return Err(errors.about("http.key", "is missing beside http.certificate")),
            (None, Some(_)) => return Err(errors.about("http.certificate", "is missing beside http.key")),
        };
        Ok(HttpConfig {
            address,
            allow_clear_text: self.allow_clear_text,
            allow_everybody: self.allow_everybody,
            hosts: self.hosts.map(|hosts| check_hosts(hosts, errors)).transpose()?,
            tls,
            max_body: self.max_body_bytes,
            connections_max: self.connections_max,
            peers: check_endpoints("http.peers", self.peers, errors)?,
            backup: access("http.backup", &self.backup, errors)?,
            members: access("http.members", &self.members, errors)?,
            tokens: self.tokens.map(|file| base.join(file)),
            client_authority: self.client_authority.map(|file| base.join(file)),
        })
    }
}

fn check_hosts(hosts: OneOrMany, errors: &ValueErrors<'_>) -> Result<Vec<String>, ConfigError> {
    let mut names = Vec::new();
    // An override may have the form `a,b`.
    for name in hosts.texts().join(",").split([',', ' ']).filter(|name| !name.is_empty()) {
        let host = name.strip_prefix("*.").unwrap_or(name);
        if check_endpoint(&format!("{host}:1")).is_err() {
            return Err(errors
                .about("http.hosts", format!("{name:?} is no host name: write it without scheme and port")));
        }
        names.push(name.to_owned());
    }
    Ok(names)
}

fn access(key: &str, text: &str, errors: &ValueErrors<'_>) -> Result<BackupAccess, ConfigError> {
    match text {
        "nobody" => Ok(BackupAccess::Nobody),
        "loopback" => Ok(BackupAccess::Loopback),
        "anybody" => Ok(BackupAccess::Anybody),
        other => Err(errors.about(key, format!("{other:?} is none of nobody, loopback and anybody"))),
    }
}

fn check_peers(
    peers: BTreeMap<String, String>,
    node: &PeerName,
    errors: &ValueErrors<'_>,
) -> Result<BTreeMap<PeerName, String>, ConfigError> {
    let peers = check_endpoints("peers", peers, errors)?;
    let is_among = peers.contains_key(node);
    if is_among { Err(errors.about(&format!("peers.{node}"), "is this very node")) } else { Ok(peers) }
}

fn check_endpoints(
    table: &str,
    endpoints: BTreeMap<String, String>,
    errors: &ValueErrors<'_>,
) -> Result<BTreeMap<PeerName, String>, ConfigError> {
    let mut checked = BTreeMap::new();
    for (peer, endpoint) in endpoints {
        let key = format!("{table}.{peer}");
        let peer = errors.name(&key, &peer)?;
        // Where HTTP is served may be a URL.
        let scheme = ["https://", "http://"].iter().find_map(|scheme| endpoint.strip_prefix(scheme));
        let bare = scheme.filter(|_| table == "http.peers").unwrap_or(&endpoint);
        check_endpoint(bare).map_err(|error| errors.about(&key, error.to_string()))?;
        checked.insert(peer, endpoint);
    }
    Ok(checked)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;
    use crate::node::overrides::KEYS;

    const TEXT: &str = r#"
        cluster = "shop"
        node = "node-1"
        directory = "data"
        [listen]
        quic = "127.0.0.1:7401"
        http = "127.0.0.1:8080"
        [tls]
        authority = "ca.pem"
        certificate = "node-1.pem"
        key = "node-1.key"
        [peers]
        node-2 = "127.0.0.1:7402"
    "#;

    fn parse(text: &str, overrides: &[Override]) -> Result<NodeConfig, String> {
        NodeConfig::parse(text, "shop.toml", Path::new("etc"), overrides).map_err(|error| error.to_string())
    }

    fn change(key: &str, value: &str) -> Override {
        Override { origin: "--set".into(), key: key.into(), value: value.into() }
    }

    #[test]
    fn a_complete_file_is_read_and_paths_are_relative_to_it() {
        let config = parse(TEXT, &[]).expect("complete");
        assert_eq!(config.tls.authority, Path::new("etc/ca.pem"));
        assert_eq!(config.tls.revoked, None);
        let revoking = parse(TEXT, &[change("tls.revoked", "gone.txt")]).expect("good");
        assert_eq!(revoking.tls.revoked.as_deref(), Some(Path::new("etc/gone.txt")));
        assert_eq!(config.peers.len(), 1);
        assert_eq!(config.raft.election_timeout, Duration::from_millis(300));
        let access = |config: &NodeConfig| config.http.as_ref().expect("it stands there").backup;
        assert_eq!(access(&config), BackupAccess::Loopback, "what is not said is refused to other machines");
        let open = parse(TEXT, &[change("http.backup", "anybody")]).expect("good");
        assert_eq!(access(&open), BackupAccess::Anybody);
        assert!(!config.kv.clients, "closed to clients unless it is said otherwise");
        assert!(parse(TEXT, &[change("kv.clients", "true")]).expect("good").kv.clients);
    }

    #[test]
    fn overrides_win_and_numbers_stay_numbers() {
        let config =
            parse(TEXT, &[change("raft.heartbeat_ms", "20"), change("node", "node-9")]).expect("good");
        assert_eq!((config.raft.heartbeat, config.node.as_str()), (Duration::from_millis(20), "node-9"));
        let paced = [
            change("raft.snapshot_rate", "1000000"),
            change("raft.keep_entries", "7"),
            change("raft.keep_bytes", "8"),
        ];
        let raft = parse(TEXT, &paced).expect("good").raft;
        assert!(!raft.lease_reads, "off unless it is said otherwise");
        let leases = [change("raft.lease_reads", "true"), change("raft.clock_drift_ppm", "500")];
        let leased = parse(TEXT, &leases).expect("good").raft;
        assert_eq!((leased.lease_reads, leased.clock_drift_ppm), (true, 500));
        let preferred = parse(TEXT, &[change("raft.priority", "7")]).expect("good").raft;
        assert_eq!((raft.priority, preferred.priority), (0, 7));
        let wide = [change("raft.catch_up", "true"), change("raft.max_inflight_bytes", "1000000")];
        let wide = parse(TEXT, &wide).expect("good").raft;
        assert_eq!((raft.catch_up, wide.catch_up, wide.max_inflight_bytes), (false, true, 1_000_000));
        assert_eq!((raft.snapshot_rate, raft.keep_entries, raft.keep_bytes), (1_000_000, 7, 8));
    }

    #[test]
    fn the_document_has_every_key_with_its_default_and_examples_that_are_taken() {
        let document = std::fs::read_to_string(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/reference/configuration.md"
        ))
        .expect("the page");
        let rows: BTreeMap<&str, &str> = document
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split_once("` | "))
            .filter_map(|(key, rest)| Some((key, rest.split(" | ").nth(1)?)))
            .collect();
        assert_eq!(
            rows.keys().copied().collect::<Vec<_>>(),
            BTreeSet::from(KEYS).into_iter().collect::<Vec<_>>()
        );
        let plain = parse(TEXT, &[]).expect("good");
        for (key, default) in rows {
            if let Some(value) = default.strip_prefix('`').and_then(|value| value.strip_suffix('`')) {
                assert_eq!(parse(TEXT, &[change(key, value)]), Ok(plain.clone()), "{key} = {value}");
            }
        }
        let examples: Vec<&str> =
            document.split("```toml").skip(1).filter_map(|rest| Some(rest.split_once("```")?.0)).collect();
        let witnesses = |example: &&str| parse(example, &[]).expect("taken").founders.witnesses.len();
        assert_eq!(examples.iter().map(witnesses).collect::<Vec<_>>(), [0, 1]);
    }

    #[test]
    fn a_database_number_names_one_cache_or_group() {
        let with = |key, value| {
            parse(
                TEXT,
                &[change("listen.redis", "127.0.0.1:1"), change("redis.groups", "a,b"), change(key, value)],
            )
        };
        let caches = with("redis.caches", "0=pages,3=carts").expect("good").redis.expect("it listens").caches;
        assert_eq!(caches, [(0, "pages".to_owned()), (3, "carts".to_owned())].into());
        for (key, value, reason) in [
            ("redis.caches", "2=pages", "one of redis.groups"),
            ("redis.caches", "pages=3", "no database number"),
            ("redis.caches", "3=a,03=b", "given twice"),
            ("redis.caches", "3=Pages", "is no name"),
            ("redis.cache_bytes", "64", "between 1 MiB"),
        ] {
            let error = with(key, value).expect_err(value);
            assert!(error.contains(key) && error.contains(reason), "{error}");
        }
    }

    #[test]
    fn how_links_outlive_connections_may_be_said() {
        assert_eq!(parse(TEXT, &[]).expect("good").link, LinkConfig::default());
        let set = [
            change("link.connect_timeout_ms", "7000"),
            change("link.reconnect_window_ms", "10000"),
            change("link.replay_bytes_max", "67108864"),
        ];
        let link = parse(TEXT, &set).expect("good").link;
        assert_eq!(link.connect_timeout, Duration::from_secs(7));
        assert_eq!((link.reconnect_window, link.replay_bytes_max), (Duration::from_secs(10), 64 << 20));
        let error = parse(TEXT, &[change("link.connect_timeout_ms", "0")]).expect_err("no time at all");
        assert!(error.starts_with("--set: link.connect_timeout_ms"), "{error}");
        let error = parse(TEXT, &[change("link.replay_bytes_max", "1000")]).expect_err("too little");
        assert!(error.starts_with("--set: link.replay_bytes_max"), "{error}");
    }

    #[test]
    fn errors_name_the_file_the_line_and_the_key() {
        let error = parse(&TEXT.replace("quic =", "quick ="), &[]).expect_err("unknown key");
        assert!(
            error.contains("shop.toml") && error.contains("line 6") && error.contains("quick"),
            "{error}"
        );
        assert!(error.starts_with("shop.toml: line 6: unknown field") && !error.contains('|'), "{error}");
        let error = parse(&TEXT.replace("127.0.0.1:7401", "here"), &[]).expect_err("no address");
        assert!(error.contains("listen.quic") && error.contains("here"), "{error}");
        let error = parse(TEXT, &[change("listen.quic", "here")]).expect_err("no address");
        assert!(error.starts_with("--set: listen.quic"), "the file is not to blame: {error}");
        let error = parse(TEXT, &[change("raft.tempo", "1")]).expect_err("unknown override");
        assert!(error.contains("--set") && error.contains("raft.tempo"), "{error}");
        let error = parse(TEXT, &[change("peers.node-2.node-3", "127.0.0.1:1")]).expect_err("no name");
        assert!(error.contains("there is no key"), "{error}");
        let error = parse(TEXT, &[change("http.peers.node-2", "here")]).expect_err("no endpoint");
        assert!(error.contains("http.peers.node-2") && error.contains("here"), "{error}");
        for bad in ["http://node-2:7400", "node-2:0", "node 2:1", "node-2:7400/"] {
            let error = parse(TEXT, &[change("peers.node-2", bad)]).expect_err(bad);
            assert!(error.contains(&format!("peers.node-2: {bad:?}")), "{error}");
        }
        parse(TEXT, &[change("http.peers.node-2", "https://node-2.example:443")]).expect("HTTP may be a URL");
        let error = parse(TEXT, &[change("peers.node-1", "127.0.0.1:1")]).expect_err("itself");
        assert!(error.contains("peers.node-1: is this very node"), "{error}");
        let error = parse(TEXT, &[change("http.backup", "friends")]).expect_err("nobody known");
        assert!(error.contains("http.backup: \"friends\" is none of nobody"), "{error}");
        let error = parse(TEXT, &[change("damaged_log", "ignore")]).expect_err("no such way");
        assert!(error.contains("ignore") && error.contains("repair"), "{error}");
        let refuse = NodeConfig::parse(TEXT, "test", Path::new("/etc"), &[change("damaged_log", "refuse")]);
        assert_eq!(refuse.expect("it parses").damaged_log, DamagedLog::Refuse);
        let error = parse(TEXT, &[change("raft.clock_drift_ppm", "1000000")]).expect_err("no clock at all");
        assert!(error.contains("raft.clock_drift_ppm"), "{error}");
        let error = parse(TEXT, &[change("raft.max_inflight_appends", "0")]).expect_err("no way to anybody");
        assert!(error.contains("raft.max_inflight_appends: has to be at least 1"), "{error}");
        let error = parse(TEXT, &[change("raft.heartbeat_ms", "200")]).expect_err("too slow");
        assert!(error.contains("raft.heartbeat_ms"), "{error}");
        let error = parse(&TEXT.replace("quic =", "quick ="), &[change("node", "a")]).expect_err("unknown");
        assert!(error.starts_with("shop.toml: line 6: unknown field"), "{error}");
    }

    #[test]
    fn only_the_sections_of_features_are_skipped() {
        let read = |section, text: &str, overrides: &[Override]| {
            NodeConfig::parse_skipping(&[section], text, "shop.toml", Path::new("etc"), overrides)
                .map_err(|error| error.to_string())
        };
        let text = format!("{TEXT}\n[dns]\nzone = ''");
        assert_eq!(read("dns", &text, &[change("dns.ttl", "5")]), parse(TEXT, &[]));
        for (section, text, set, start) in [
            ("dsn", &text, &[][..], "shop.toml: line 15: unknown field `dns`"),
            ("dns", &text.replace("quic =", "quick ="), &[], "shop.toml: line 6: unknown field `quick`"),
            ("dns", &text, &[change("dsn.ttl", "5")], "--set: there is no key"),
            ("raft", &text, &[], "the program: raft: cannot name"),
            ("app", &text, &[], "the program: app: cannot name"),
            ("my_dns", &text, &[], "the program: my_dns: cannot name"),
        ] {
            let error = read(section, text, set).expect_err(start);
            assert!(error.starts_with(start), "{error}");
        }
    }

    #[test]
    fn whoever_set_a_value_is_blamed_for_it() {
        for (key, value, told) in [
            (
                "raft.heartbeat_ms",
                "50ms",
                "--set: raft.heartbeat_ms: \"50ms\" is no whole number such as 1000",
            ),
            ("raft.priority", "-1", "--set: raft.priority: \"-1\" is out of range"),
            (
                "http.allow_clear_text",
                "yes",
                "--set: http.allow_clear_text: \"yes\" is neither true nor false",
            ),
            ("members.voters", "node-2", "--set: members.voters: \"node-2\" is one name"),
            (
                "members.voters",
                "node-2,node-3",
                "--set: members.voters: node-3 is neither this node nor one of",
            ),
            ("members.voters", r#"["a\nb"]"#, r"--set: members.voters: a\nb is neither this node nor"),
            ("peers", "node-2=here", "--set: peers.node-2: \"here\" is no endpoint"),
            ("directory", "", "--set: directory: is empty"),
            ("damaged_log", "ignore", "--set: damaged_log: \"ignore\": unknown variant"),
            // The file is compared with what was set.
            (
                "raft.election_timeout_ms",
                "60",
                "shop.toml: raft.heartbeat_ms: has to be at least 1 and at most \
                half of raft.election_timeout_ms (raft.election_timeout_ms is set by --set)",
            ),
            ("node", "node-2", "shop.toml: peers.node-2: is this very node (node is set by --set)"),
        ] {
            let error = parse(TEXT, &[change(key, value)]).expect_err(value);
            assert!(error.starts_with(told), "{error}");
        }
        for name in ["1", "123", "1e5", "true"] {
            let config = parse(TEXT, &[change("node", name), change("cluster", name)]).expect("a name");
            assert_eq!((config.node.as_str(), config.cluster.as_str()), (name, name));
        }
    }

    #[test]
    fn a_text_that_is_empty_or_meant_for_a_shell_is_refused() {
        let replaced = |from: &str, to: &str| parse(&TEXT.replacen(from, to, 1), &[]);
        for (from, key) in [
            ("shop", "cluster"),
            ("node-1", "node"),
            ("data", "directory"),
            ("127.0.0.1:8080", "listen.http"),
            ("node-1.key", "tls.key"),
            ("127.0.0.1:7402", "peers.node-2"),
        ] {
            for empty in ["", " \\t"] {
                assert_eq!(replaced(from, empty), Err(format!("shop.toml: {key}: is empty")));
            }
        }
        for path in ["~/synod", "~", "$HOME/synod", "${HOME}/synod"] {
            let error = replaced("data", path).expect_err("nobody expands it");
            assert!(
                error.starts_with("shop.toml: directory: ") && error.contains(&format!("./{path} ")),
                "{error}"
            );
        }
        let kept = replaced("data", "./~/synod").expect("a folder of this name");
        assert_eq!(kept.directory, Path::new("etc/./~/synod"));
    }
}
