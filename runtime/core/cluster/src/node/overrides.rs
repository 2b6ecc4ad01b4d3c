//! Overrides of a node's configuration file, from the environment and the command line.
//!
//! By key, before anything is checked; what a value may be is the file's to say, and how its text is read that of `kind`.

use std::ffi::{OsStr, OsString};

use synod_protocols::small_code::SortCold;
use synod_protocols::vec_map::VecMap;

use crate::node::config::{ConfigError, Override};
use crate::node::key_type::KeyType;
use crate::node::value_errors::ValueErrors;

/// Every key there is, but for those that name peers.
pub(super) const KEYS: [&str; 69] = [
    "cluster",
    "node",
    "directory",
    "damaged_log",
    "listen.quic",
    "listen.http",
    "listen.probe",
    "listen.redis",
    "listen.app",
    "listen.app_certificate",
    "listen.app_key",
    "listen.app_connections_max",
    "listen.app_write_timeout_ms",
    "listen.trusted_proxies",
    "listen.advertise",
    "http.allow_clear_text",
    "http.allow_everybody",
    "http.certificate",
    "http.key",
    "http.max_body_bytes",
    "http.connections_max",
    "http.peers",
    "http.hosts",
    "http.backup",
    "http.members",
    "http.tokens",
    "http.client_authority",
    "redis.certificate",
    "redis.key",
    "redis.tokens",
    "redis.groups",
    "redis.caches",
    "redis.cache_bytes",
    "redis.cache_staleness_ms",
    "redis.cache_splits_transactions",
    "redis.connections_max",
    "members.voters",
    "members.witnesses",
    "members.found_with_majority",
    "members.repair_after_ms",
    "members.rejoin",
    "tls.authority",
    "tls.certificate",
    "tls.key",
    "tls.revoked",
    "raft.election_timeout_ms",
    "raft.heartbeat_ms",
    "raft.snapshot_entries",
    "raft.snapshot_bytes",
    "raft.snapshot_interval_ms",
    "raft.keep_entries",
    "raft.keep_bytes",
    "raft.snapshot_rate",
    "raft.hibernate_after_ms",
    "raft.lease_reads",
    "raft.clock_drift_ppm",
    "raft.priority",
    "raft.catch_up",
    "raft.max_inflight_appends",
    "raft.max_inflight_bytes",
    "raft.max_uncommitted_bytes",
    "link.connect_timeout_ms",
    "link.reconnect_window_ms",
    "link.replay_bytes_max",
    "kv.clients",
    "peers",
    "join",
    "zone",
    "roles",
];

/// The section of an application's own settings, which `NodeConfig` always skips.
pub(super) const APP: &str = "app";

/// Whether a name is that of a key or section that `NodeConfig` reads.
pub(super) fn is_built_in(name: &str) -> bool {
    KEYS.iter().any(|key| key.split('.').next() == Some(name))
}

/// Checks that a feature may have a section of this name. With an underscore, the section of a variable would be ambiguous.
pub(super) fn check_section(name: &str) -> Result<(), ConfigError> {
    let is_word = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    if name.is_empty() || !is_word || name == APP || is_built_in(name) {
        let rule = "cannot name the section of a feature: use a-z and 0-9, and no name that the node uses";
        return Err(ValueErrors { origin: "the program" }.about(name, rule));
    }
    Ok(())
}

/// Whether a key is in `[app]` or one of `sections`.
pub(super) fn is_in_section(key: &str, sections: &[&str]) -> bool {
    key.split_once('.').is_some_and(|(section, _)| section == APP || sections.contains(&section))
}

/// The overrides that variables amount to, in the order of their keys. An empty variable is not set: that is how compose files and
/// templates hand on what nobody has given.
///
/// A name that begins like one of a key and is none is an override of a key that does not exist, which is refused where it is set: a
/// slip of the pen must not leave open what was to be closed. Variables that begin otherwise (`SYNOD_LOG`) are for others.
///
/// # Errors
/// The value of a key is no UTF-8. Other variables may hold what they like.
pub(super) fn from_environment(
    variables: impl Iterator<Item = (OsString, OsString)>,
    sections: &[&str],
) -> Result<Vec<Override>, ConfigError> {
    let names: VecMap<String, &str> =
        KEYS.iter().map(|key| (format!("SYNOD_{}", key.replace('.', "_").to_uppercase()), *key)).collect();
    let mut found = Vec::new();
    for (name, value) in variables {
        let Some(name) = name.to_str() else { continue };
        let known = names.lookup(name).map(|key| (*key).to_owned());
        let Some(key) = known.or_else(|| in_section(name, &value, sections)).or_else(|| misnamed(name))
        else {
            continue;
        };
        let origin = format!("environment variable {name}");
        match value.into_string() {
            Ok(value) if value.trim().is_empty() => {}
            Ok(value) => found.push(Override { origin, key, value }),
            Err(_) => return Err(ConfigError::Value { origin, key, reason: "is no UTF-8".into() }),
        }
    }
    found.sort_cold_by(|a, b| a.key.cmp(&b.key));
    Ok(found)
}

/// The key in a section that a variable sets: `SYNOD_APP_MAIL__RETRY_MS` sets `app.mail.retry_ms`.
fn in_section(name: &str, value: &OsStr, sections: &[&str]) -> Option<String> {
    let name = name.strip_prefix("SYNOD_")?.to_lowercase();
    let (section, key) =
        name.split_once('_').filter(|(section, _)| *section == APP || sections.contains(section))?;
    // Kubernetes announces a service called synod-app with variables of these forms.
    let is_port =
        key.strip_prefix("port_").is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let is_link = key == "port" && value.to_string_lossy().contains("://");
    let is_service = is_port || is_link || key == "service_host" || key.starts_with("service_port");
    (!is_service).then(|| format!("{section}.{}", key.replace("__", ".")))
}

/// The key that a variable seems to mean, though there is none.
fn misnamed(name: &str) -> Option<String> {
    let key = name.strip_prefix("SYNOD_")?.to_lowercase();
    // Kubernetes tells every container of a service called synod-http by SYNOD_HTTP_SERVICE_HOST, SYNOD_HTTP_PORT and more.
    let is_service = key.contains("_service_") || key.contains("_port");
    let begins = |known: &&str| key.starts_with(known.split('.').next().unwrap_or(known));
    (!is_service && KEYS.iter().any(begins)).then_some(key)
}

/// Puts the value of an override in its place. `fits` tells whether its key takes a value, and if not, why.
///
/// # Errors
/// Its key is not known, leads through what is no table, or takes values of another type.
pub(super) fn set(
    table: &mut toml::Table,
    change: &Override,
    fits: impl Fn(&toml::Value) -> Result<(), String>,
) -> Result<(), ConfigError> {
    let origin = || change.origin.clone();
    let table_and_peer = change.key.rsplit_once('.');
    let is_of_a_peer = table_and_peer.is_some_and(|(table, _)| matches!(table, "peers" | "http.peers"));
    if !is_of_a_peer && !KEYS.contains(&change.key.as_str()) {
        return Err(ConfigError::UnknownKey {
            origin: origin(),
            key: change.key.clone(),
            known: KEYS.join(", "),
        });
    }
    let wrong = |reason| ConfigError::Value { origin: origin(), key: change.key.clone(), reason };
    let kind = KeyType::of(&fits);
    let value = kind.read(&change.value).map_err(wrong)?;
    fits(&value).map_err(|reason| match kind {
        KeyType::Number => wrong(format!("{:?} is out of range", change.value)),
        KeyType::Switch | KeyType::List | KeyType::Lot | KeyType::Map | KeyType::Text => {
            wrong(format!("{:?}: {reason}", change.value))
        }
    })?;
    put(table, &change.key, value).map_err(|part| ConfigError::Value {
        origin: origin(),
        key: part,
        reason: "is not a table".into(),
    })
}

/// Puts a value under a key with dots; gives the part of the key that is no table.
pub(super) fn put(table: &mut toml::Table, key: &str, value: toml::Value) -> Result<(), String> {
    let Some((first, rest)) = key.split_once('.') else {
        table.insert(key.into(), value);
        return Ok(());
    };
    let inner = table.entry(first).or_insert_with(|| toml::Value::Table(toml::Table::new()));
    let toml::Value::Table(inner) = inner else { return Err(first.into()) };
    put(inner, rest, value)
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;

    use super::*;

    fn environment(variables: &[(&[u8], &[u8])]) -> Result<Vec<Override>, String> {
        let text = |bytes: &[u8]| OsString::from_vec(bytes.to_vec());
        from_environment(variables.iter().map(|(name, value)| (text(name), text(value))), &["zones"])
            .map_err(|error| error.to_string())
    }

    #[test]
    fn variables_set_keys_of_a_section_unless_kubernetes_made_them() {
        let found = environment(&[
            (b"SYNOD_APP_MAIL__RETRY_MS", b"5"),
            (b"SYNOD_APP_PORT", b"25"),
            (b"SYNOD_APP_PORT", b"tcp://10.0.0.1:8000"),
            (b"SYNOD_APP_PORT_8000_TCP", b"tcp://10.0.0.1:8000"),
            (b"SYNOD_APP_SERVICE_HOST", b"10.0.0.1"),
            (b"SYNOD_APP_SERVICE_PORT", b"8000"),
            (b"SYNOD_ZONES_SPARE_NODES", b"2"),
        ]);
        let found: Vec<_> = found.unwrap().into_iter().map(|it| format!("{}={}", it.key, it.value)).collect();
        assert_eq!(found, ["app.mail.retry_ms=5", "app.port=25", "zones.spare_nodes=2"]);
    }

    #[test]
    fn the_environment_is_read_by_known_names_only() {
        let found = environment(&[
            (b"SYNOD_LISTEN_QUIC", b"127.0.0.1:1"),
            (b"SYNOD_LOG", b"debug"),
            (b"PATH", b"/bin"),
            (b"SYNOD_DIRECTORY", b""),
            (b"SYNOD_NODE", b" \n"),
            (b"SYNOD_PORT", b"tcp://10.0.0.1:7400"),
            (b"SYNOD_SERVICE_HOST", b"10.0.0.1"),
            (b"SYNOD_PORT_7400_TCP_ADDR", b"10.0.0.1"),
            (b"K\xffSE", b"\xff"),
            (b"SYNOD_NODE\xff", b"a"),
            (b"CHEESE", b"K\xe4se"),
        ])
        .unwrap();
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].key, "listen.quic");
        let error = environment(&[(b"SYNOD_DIRECTORY", b"/K\xe4se")]).unwrap_err();
        assert_eq!(error, "environment variable SYNOD_DIRECTORY: directory: is no UTF-8");
    }
}
