//! The part of the configuration file about Redis clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;

use crate::node::config::{ConfigError, RedisConfig};
use crate::node::value_errors::ValueErrors;

/// `[redis]` as it stands in the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Redis {
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    tokens: Option<PathBuf>,
    groups: Vec<String>,
    caches: BTreeMap<String, String>,
    cache_bytes: u64,
    cache_staleness_ms: u64,
    connections_max: usize,
    cache_splits_transactions: bool,
}

impl Default for Redis {
    fn default() -> Self {
        Self {
            certificate: None,
            key: None,
            tokens: None,
            groups: Vec::new(),
            caches: BTreeMap::new(),
            cache_bytes: 64 << 20,
            cache_staleness_ms: 0,
            connections_max: 1_000,
            cache_splits_transactions: false,
        }
    }
}

impl Redis {
    /// `tokens` are those of HTTP, which hold here too unless there are others: no client gets around its rights.
    pub(super) fn check(
        self,
        address: SocketAddr,
        tokens: Option<&Path>,
        base: &Path,
        errors: &ValueErrors<'_>,
    ) -> Result<RedisConfig, ConfigError> {
        let caches = self.caches(errors)?;
        let tls = match (self.certificate, self.key) {
            (Some(certificate), Some(key)) => Some((base.join(certificate), base.join(key))),
            (None, None) => None,
            (Some(_), None) => {
                return Err(errors.about("redis.key", "is missing beside redis.certificate"));
            }
            (None, Some(_)) => {
                return Err(errors.about("redis.certificate", "is missing beside redis.key"));
            }
        };
        for group in &self.groups {
            errors.name("redis.groups", group)?;
        }
        if self.connections_max == 0 {
            return Err(errors.about("redis.connections_max", "has to be at least 1"));
        }
        Ok(RedisConfig {
            address,
            tls,
            tokens: self.tokens.as_deref().or(tokens).map(|file| base.join(file)),
            groups: self.groups,
            caches,
            cache_bytes: self.cache_bytes,
            cache_staleness: Duration::from_millis(self.cache_staleness_ms),
            cache_splits_transactions: self.cache_splits_transactions,
            connections_max: self.connections_max,
        })
    }

    fn caches(&self, errors: &ValueErrors<'_>) -> Result<BTreeMap<usize, String>, ConfigError> {
        if !(1 << 20..=256 << 30).contains(&self.cache_bytes) {
            return Err(errors.about("redis.cache_bytes", "has to be between 1 MiB and 256 GiB"));
        }
        let (mut caches, wrong) = (BTreeMap::new(), |reason: String| errors.about("redis.caches", reason));
        for (number, name) in &self.caches {
            let number: usize = number
                .parse::<u8>()
                .map_err(|_| wrong(format!("{number:?} is no database number from 0 to 255")))?
                .into();
            errors.name("redis.caches", name)?;
            if (1..=self.groups.len()).contains(&number) {
                return Err(wrong(format!("database {number} is one of redis.groups")));
            }
            if caches.insert(number, name.clone()).is_some() {
                return Err(wrong(format!("database {number} is given twice")));
            }
        }
        Ok(caches)
    }
}
