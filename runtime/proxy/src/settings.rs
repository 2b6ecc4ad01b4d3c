//! The section `[proxy]` of a node's file.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use synod_app::internal::TrustedProxies;

const TIMEOUTS_MS: RangeInclusive<u64> = 10..=7 * 24 * 3_600_000;

/// The key at fault and the reason.
pub(crate) type SettingFault = (&'static str, String);

/// The keys, which `docs/reference/configuration-features.md` describes.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProxySettings {
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) listen_http: Option<SocketAddr>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) certificates: Vec<CertificateFiles>,
    pub(crate) tokens: Option<PathBuf>,
    workers: Option<u64>,
    pub(crate) connections_max: usize,
    pub(crate) connections_per_address_max: usize,
    pub(crate) max_header_bytes: u32,
    max_body_bytes: u64,
    pub(crate) header_timeout_ms: u64,
    pub(crate) body_timeout_ms: u64,
    pub(crate) idle_timeout_ms: u64,
    pub(crate) stream_timeout_ms: u64,
    pub(crate) shutdown_timeout_ms: u64,
    pub(crate) trusted_proxies: TrustedProxies,
    pub(crate) allow_encoded_slashes: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with certificate and key")]
pub(crate) struct CertificateFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl Default for ProxySettings {
    fn default() -> Self {
        Self {
            listen: None,
            listen_http: None,
            certificate: None,
            key: None,
            certificates: Vec::new(),
            tokens: None,
            workers: None,
            connections_max: 10_000,
            connections_per_address_max: 0,
            max_header_bytes: 32 * 1024,
            max_body_bytes: 4 << 30,
            header_timeout_ms: 10_000,
            body_timeout_ms: 60_000,
            idle_timeout_ms: 75_000,
            stream_timeout_ms: 600_000,
            shutdown_timeout_ms: 10_000,
            trusted_proxies: TrustedProxies::default(),
            allow_encoded_slashes: false,
        }
    }
}

impl ProxySettings {
    /// The mesh's rules judge encoded slashes, and the program judges the size of a body.
    pub(crate) fn of_sidecar(workers: u64) -> Self {
        Self { workers: Some(workers), max_body_bytes: 0, allow_encoded_slashes: true, ..Self::default() }
    }

    /// Finds the first key with an impossible value.
    pub(crate) fn check(&self) -> Result<(), SettingFault> {
        match (&self.certificate, &self.key) {
            (Some(_), None) => return Err(("proxy.certificate", "needs proxy.key".to_owned())),
            (None, Some(_)) => return Err(("proxy.key", "needs proxy.certificate".to_owned())),
            _ => {}
        }
        let has_tls = self.certificate.is_some() || !self.certificates.is_empty();
        if self.listen_http.is_some() && !(has_tls && self.listen.is_some()) {
            let reason = "needs proxy.listen with a certificate: for HTTP alone, set only proxy.listen";
            return Err(("proxy.listen_http", reason.to_owned()));
        }
        let ranges = [
            ("proxy.certificates", self.certificates.len() as u64, 0..=100),
            ("proxy.workers", self.workers.unwrap_or(1), 1..=1024),
            ("proxy.connections_max", self.connections_max as u64, 1..=10_000_000),
            ("proxy.max_header_bytes", self.max_header_bytes.into(), 1024..=65_536),
            ("proxy.header_timeout_ms", self.header_timeout_ms, TIMEOUTS_MS),
            ("proxy.body_timeout_ms", self.body_timeout_ms, TIMEOUTS_MS),
            ("proxy.idle_timeout_ms", self.idle_timeout_ms, TIMEOUTS_MS),
            ("proxy.stream_timeout_ms", self.stream_timeout_ms, TIMEOUTS_MS),
            ("proxy.shutdown_timeout_ms", self.shutdown_timeout_ms, 0..=3_600_000),
        ];
        match ranges.into_iter().find(|(_, value, range)| !range.contains(value)) {
            Some((key, _, range)) => Err((key, format!("has to be {} to {}", range.start(), range.end()))),
            None => Ok(()),
        }
    }

    pub(crate) fn workers(&self) -> usize {
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        self.workers.map_or_else(cores, |workers| workers as usize)
    }

    pub(crate) const fn body_bytes_max(&self) -> u64 {
        if self.max_body_bytes == 0 { u64::MAX } else { self.max_body_bytes }
    }

    /// The shortest of the timeouts of a connection.
    pub(crate) fn shortest_timeout(&self) -> Duration {
        let shortest = self.header_timeout_ms.min(self.body_timeout_ms);
        Duration::from_millis(shortest.min(self.idle_timeout_ms).min(self.stream_timeout_ms))
    }
}
