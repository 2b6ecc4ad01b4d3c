//! Builds the one-sentence errors for values of the configuration file.

use std::net::SocketAddr;

use synod_transport::PeerName;

use crate::node::config::ConfigError;

/// Says what is wrong with a value of the file.
pub(super) struct ValueErrors<'a> {
    pub(super) origin: &'a str,
}

impl ValueErrors<'_> {
    pub(super) fn about(&self, key: &str, reason: impl Into<String>) -> ConfigError {
        ConfigError::Value { origin: self.origin.into(), key: key.into(), reason: reason.into() }
    }

    pub(super) fn name(&self, key: &str, text: &str) -> Result<PeerName, ConfigError> {
        let reason = || format!("{text:?} is no name: 1 to 63 of a-z, 0-9 and inner hyphens");
        PeerName::new(text).ok_or_else(|| self.about(key, reason()))
    }

    pub(super) fn address(&self, key: &str, text: &str) -> Result<SocketAddr, ConfigError> {
        text.parse()
            .map_err(|_| self.about(key, format!("{text:?} is no address such as \"127.0.0.1:7400\"")))
    }
}

/// The first text that was left empty or that only a shell would read as it is meant: its key, and what is wrong with it.
pub(super) fn flaw(key: &str, value: &toml::Value) -> Option<(String, String)> {
    let found = |reason: String| Some((key.to_owned(), reason));
    match value {
        toml::Value::String(text) if text.trim().is_empty() => found("is empty".to_owned()),
        toml::Value::String(text) if is_for_a_shell(text) => found(format!(
            "{text:?} is not expanded: write the whole path, or ./{text} for a folder of this name"
        )),
        toml::Value::Array(list) => list.iter().find_map(|value| flaw(key, value)),
        toml::Value::Table(table) => table.iter().find_map(|(part, value)| {
            let key = if key.is_empty() { part.clone() } else { format!("{key}.{part}") };
            flaw(&key, value)
        }),
        _ => None,
    }
}

/// Whether a path begins with `~` or a variable, such as `$HOME`.
fn is_for_a_shell(path: &str) -> bool {
    let first = path.split('/').next().unwrap_or_default();
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "_-{}".contains(c));
    first.strip_prefix('~').is_some_and(is_name)
        || first.strip_prefix('$').is_some_and(|name| !name.is_empty() && is_name(name))
}

/// What is wrong with a text, and in which line where that is known.
pub(super) fn told(text: &str, error: &toml::de::Error) -> String {
    let Some(span) = error.span() else { return error.to_string().trim().replace('\n', " ") };
    let line = 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
    format!("line {line}: {}", error.message().replace('\n', " "))
}
