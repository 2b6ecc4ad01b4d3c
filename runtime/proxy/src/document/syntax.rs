//! The document as it is written. Values keep their places, so that a later check can name the line.

use std::collections::BTreeMap;

use serde::Deserialize;
use synod_discovery::calls::Strategy;
use toml::Spanned;

use crate::document::values::{OneOrMany, Period, Switch};

pub(super) type Text = Spanned<String>;
pub(super) type Key<T> = Option<Spanned<T>>;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct DocumentSyntax {
    pub(super) defaults: RouteSyntax,
    pub(super) route: Vec<Spanned<RouteSyntax>>,
    pub(super) jwt: BTreeMap<String, Spanned<JwtSyntax>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RouteSyntax {
    pub(super) name: Key<String>,
    pub(super) path: Key<String>,
    pub(super) hosts: Key<Vec<Text>>,
    pub(super) methods: Key<Vec<Text>>,
    pub(super) headers: Key<BTreeMap<String, Text>>,
    pub(super) to: Key<OneOrMany<TargetSyntax>>,
    pub(super) rewrite: Key<String>,
    pub(super) timeout: Key<Period>,
    pub(super) attempt_timeout: Key<Period>,
    pub(super) retries: Key<u32>,
    pub(super) repeatable: Option<bool>,
    pub(super) breaker: Key<Switch<BreakerSyntax>>,
    pub(super) max_concurrent: Key<u32>,
    pub(super) balancer: Option<Strategy>,
    pub(super) key: Key<String>,
    pub(super) auth: Key<String>,
    pub(super) rate_limit: Key<Switch<RateLimitSyntax>>,
    pub(super) cors: Key<Switch<CorsSyntax>>,
    pub(super) request_headers: Option<HeaderEditsSyntax>,
    pub(super) response_headers: Option<HeaderEditsSyntax>,
    pub(super) access_log: Option<bool>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TargetSyntax {
    pub(super) service: Key<String>,
    pub(super) addresses: Key<Vec<Text>>,
    pub(super) actor: Key<String>,
    pub(super) entity: Key<String>,
    pub(super) weight: Option<u16>,
    pub(super) tags: Key<Vec<String>>,
    pub(super) http2: Key<bool>,
    pub(super) tls: Key<TlsSyntax>,
    pub(super) id: Key<String>,
    pub(super) message: Key<String>,
    pub(super) interface: Key<String>,
    pub(super) arguments: Key<BTreeMap<String, Spanned<toml::Value>>>,
    pub(super) error_status: Key<u16>,
    pub(super) workflow: Key<String>,
    pub(super) run: Key<String>,
    pub(super) wait: Key<Period>,
    pub(super) signal: Key<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table, which may be empty or have name and authority")]
pub(super) struct TlsSyntax {
    pub(super) name: Key<String>,
    pub(super) authority: Key<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct BreakerSyntax {
    pub(super) failures: Option<u32>,
    pub(super) percent: Key<u32>,
    pub(super) minimum_calls: Key<u32>,
    pub(super) slow_call: Key<Period>,
    pub(super) open_for: Key<Period>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RateLimitSyntax {
    pub(super) requests: Spanned<u32>,
    pub(super) per: Key<Period>,
    pub(super) burst: Key<u32>,
    pub(super) by: Key<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CorsSyntax {
    pub(super) origins: Spanned<Vec<Text>>,
    pub(super) headers: Option<Vec<Text>>,
    #[serde(default)]
    pub(super) expose: Vec<Text>,
    #[serde(default)]
    pub(super) credentials: bool,
    pub(super) max_age: Option<Period>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HeaderEditsSyntax {
    #[serde(default)]
    pub(super) set: BTreeMap<String, Text>,
    #[serde(default)]
    pub(super) remove: Vec<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JwtSyntax {
    pub(super) issuer: String,
    pub(super) audience: Key<toml::Value>,
    pub(super) jwks: Key<String>,
    pub(super) public_key: Key<String>,
    pub(super) secret: Key<String>,
    pub(super) leeway: Option<Period>,
}

impl RouteSyntax {
    /// The same route, with the default of each rule that it lacks.
    pub(super) fn or(self, defaults: Self) -> Self {
        Self {
            timeout: self.timeout.or(defaults.timeout),
            attempt_timeout: self.attempt_timeout.or(defaults.attempt_timeout),
            retries: self.retries.or(defaults.retries),
            repeatable: self.repeatable.or(defaults.repeatable),
            breaker: self.breaker.or(defaults.breaker),
            max_concurrent: self.max_concurrent.or(defaults.max_concurrent),
            balancer: self.balancer.or(defaults.balancer),
            key: self.key.or(defaults.key),
            auth: self.auth.or(defaults.auth),
            rate_limit: self.rate_limit.or(defaults.rate_limit),
            cors: self.cors.or(defaults.cors),
            request_headers: self.request_headers.or(defaults.request_headers),
            response_headers: self.response_headers.or(defaults.response_headers),
            access_log: self.access_log.or(defaults.access_log),
            ..self
        }
    }
}
