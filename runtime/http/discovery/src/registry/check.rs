//! Health checks: their definitions, and their results.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::Wire;

/// Whether an instance should get calls. The order is from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Wire)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// It works.
    Passing,
    /// It works, but reports a problem. It still gets calls.
    Warning,
    /// It gets no calls.
    Critical,
}

/// One health check of an instance. In JSON, times are whole milliseconds, and their names end with `_ms`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Check {
    /// Unique in the cluster. If empty, it becomes `service:INSTANCE`, or `service:INSTANCE:N` for one of several.
    #[serde(default)]
    pub id: String,
    /// A name for people. It may be empty.
    #[serde(default)]
    pub name: String,
    /// What is checked.
    pub kind: CheckKind,
    /// The time between two runs, or the time to live of a heartbeat.
    #[serde(rename = "interval_ms", with = "milliseconds")]
    pub interval: Duration,
    /// Maximum time of one run of an active check. Default 2 s.
    #[serde(rename = "timeout_ms", with = "milliseconds", default = "default_timeout")]
    pub timeout: Duration,
    /// Good runs in a row after which an active check stops being critical. Default 1.
    #[serde(default = "default_successes")]
    pub successes: u32,
    /// Failed runs in a row after which an active check is critical. Default 2.
    #[serde(default = "default_failures")]
    pub failures: u32,
    /// The instance is deregistered after this check was critical for so long. Default: never.
    #[serde(rename = "deregister_after_ms", with = "milliseconds::optional", default)]
    pub deregister_after: Option<Duration>,
    /// The health before the first result. Default: critical.
    #[serde(default = "default_initial")]
    pub initial: Health,
    /// The TLS of a check by HTTPS or gRPC. Without it, HTTPS trusts the public authorities, and gRPC has no TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<CheckTls>,
}

/// Which certificate a check accepts. By default it is from a public authority, and for the host that the check calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[must_use]
pub struct CheckTls {
    pub(crate) name: Option<String>,
    pub(crate) authority: Option<String>,
    pub(crate) skip_verify: bool,
}

/// What a check does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum CheckKind {
    /// The instance sends heartbeats.
    Ttl,
    /// A node sends `GET` to this `http://` or `https://` URL. 2xx passes, 429 is a warning, and anything else fails.
    Http(String),
    /// A node connects to this `host:port`.
    Tcp(String),
    /// A node asks the actor with this name for its [`HealthCheck`](crate::registry::HealthCheck). An empty name means the instance's own actor.
    Actor(String),
    /// A node calls `grpc.health.v1.Health/Check` at this `host:port` or `host:port/service`. Only `SERVING` passes.
    Grpc(String),
}

/// The last written result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckState {
    /// The check's health.
    pub health: Health,
    /// Text from the run or heartbeat, on one line. While the health stays the same, it may be five minutes old.
    pub output: String,
    /// Counts the heartbeats that were written into the row.
    #[serde(default)]
    pub(super) heartbeats: u64,
}

impl Health {
    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl CheckTls {
    /// Sets the name that the certificate needs.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// Trusts only the certificates of this PEM text, which may be the instance's own.
    pub fn authority(self, pem: impl Into<String>) -> Self {
        Self { authority: Some(pem.into()), ..self }
    }

    /// Accepts any certificate, also an expired one.
    pub fn skip_verify(self) -> Self {
        Self { skip_verify: true, ..self }
    }
}

impl Check {
    /// A check that is critical once no heartbeat has come for `ttl`.
    #[must_use]
    pub const fn ttl(ttl: Duration) -> Self {
        Self::new(CheckKind::Ttl, ttl)
    }

    /// A check of [`CheckKind::Http`].
    pub fn http(url: impl Into<String>, interval: Duration) -> Self {
        Self::new(CheckKind::Http(url.into()), interval)
    }

    /// A check of [`CheckKind::Tcp`].
    pub fn tcp(address: impl Into<String>, interval: Duration) -> Self {
        Self::new(CheckKind::Tcp(address.into()), interval)
    }

    /// A check of [`CheckKind::Actor`].
    pub fn actor(name: impl Into<String>, interval: Duration) -> Self {
        Self::new(CheckKind::Actor(name.into()), interval)
    }

    /// A check of [`CheckKind::Grpc`].
    pub fn grpc(target: impl Into<String>, interval: Duration) -> Self {
        Self::new(CheckKind::Grpc(target.into()), interval)
    }

    /// Sets the TLS of a check by HTTPS or gRPC.
    #[must_use]
    pub fn tls(self, tls: CheckTls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Sets the id.
    #[must_use]
    pub fn id(self, id: impl Into<String>) -> Self {
        Self { id: id.into(), ..self }
    }

    /// Sets the maximum time of one run.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how many good and how many failed runs in a row change the health.
    #[must_use]
    pub fn thresholds(self, successes: u32, failures: u32) -> Self {
        Self { successes, failures, ..self }
    }

    /// Deregisters the instance after this check was critical for `time`.
    #[must_use]
    pub fn deregister_after(self, time: Duration) -> Self {
        Self { deregister_after: Some(time), ..self }
    }

    /// Sets the health before the first result.
    #[must_use]
    pub fn initially(self, initial: Health) -> Self {
        Self { initial, ..self }
    }

    /// Whether a node calls something for this check.
    #[must_use]
    pub const fn is_active(&self) -> bool {
        !matches!(self.kind, CheckKind::Ttl)
    }

    pub(crate) fn is_https(&self) -> bool {
        matches!(&self.kind, CheckKind::Http(url) if url.get(..6).is_some_and(|it| it.eq_ignore_ascii_case("https:")))
    }

    pub(super) fn is_https_or_grpc(&self) -> bool {
        self.is_https() || matches!(self.kind, CheckKind::Grpc(_))
    }

    const fn new(kind: CheckKind, interval: Duration) -> Self {
        Self {
            id: String::new(),
            name: String::new(),
            kind,
            interval,
            timeout: default_timeout(),
            successes: default_successes(),
            failures: default_failures(),
            deregister_after: None,
            initial: default_initial(),
            tls: None,
        }
    }
}

const fn default_timeout() -> Duration {
    Duration::from_secs(2)
}

const fn default_successes() -> u32 {
    1
}

const fn default_failures() -> u32 {
    2
}

const fn default_initial() -> Health {
    Health::Critical
}

mod milliseconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(whole(*time))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_millis)
    }

    fn whole(time: Duration) -> u64 {
        u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) mod optional {
        use std::time::Duration;

        use serde::{Deserialize, Deserializer, Serialize, Serializer};

        pub(crate) fn serialize<S: Serializer>(time: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
            time.map(super::whole).serialize(to)
        }

        pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
            Ok(Option::<u64>::deserialize(from)?.map(Duration::from_millis))
        }
    }
}
