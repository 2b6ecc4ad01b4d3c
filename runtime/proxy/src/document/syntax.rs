//! The document as it is written. Values keep their places, so that a later check can name the line.

use std::collections::BTreeMap;

use serde::Deserialize;
use synod::internal::entities::Aggregate;
use synod_discovery::calls::Strategy;
use toml::Spanned;

use crate::document::values::{OneOrMany, Period, Switch};
use crate::message::scheme::Scheme;

pub(super) type Text = Spanned<String>;
pub(super) type Key<T> = Option<Spanned<T>>;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct DocumentSyntax {
    /// Changes no rule. It says that the text was written for the present rules.
    pub(super) strict: Key<bool>,
    pub(super) defaults: RouteSyntax,
    pub(super) route: Vec<Spanned<RouteSyntax>>,
    pub(super) jwt: BTreeMap<String, Spanned<JwtSyntax>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RouteSyntax {
    pub(super) name: Key<String>,
    pub(super) path: Key<String>,
    pub(super) scheme: Option<Scheme>,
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
    pub(super) sticky: Key<Switch<StickySyntax>>,
    pub(super) max_body_bytes: Option<u64>,
    pub(super) auth: Key<String>,
    pub(super) scopes: Key<Vec<Text>>,
    pub(super) claims: Key<BTreeMap<String, Spanned<toml::Value>>>,
    pub(super) end_with_token: Key<bool>,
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
    pub(super) openapi: Key<String>,
    pub(super) weight: Option<u16>,
    pub(super) tags: Key<Vec<String>>,
    pub(super) http2: Key<bool>,
    pub(super) tls: Key<TlsSyntax>,
    pub(super) mesh: Key<bool>,
    pub(super) id: Key<String>,
    pub(super) message: Key<String>,
    pub(super) interface: Key<String>,
    pub(super) arguments: Key<BTreeMap<String, Spanned<toml::Value>>>,
    pub(super) error_status: Key<u16>,
    pub(super) live: Key<bool>,
    pub(super) follow: Key<bool>,
    pub(super) tail: Key<usize>,
    pub(super) live_reads: Key<bool>,
    pub(super) index: Key<String>,
    pub(super) prefix: Key<Vec<Text>>,
    pub(super) within: Key<String>,
    pub(super) columns: Key<String>,
    pub(super) aggregate: Key<Aggregate>,
    pub(super) workflow: Key<String>,
    pub(super) run: Key<String>,
    pub(super) wait: Key<Period>,
    pub(super) signal: Key<String>,
    pub(super) per_caller: Key<bool>,
    pub(super) exact_run: Key<bool>,
    pub(super) file: Key<String>,
    pub(super) fallback: Key<String>,
    pub(super) sign_in: Key<bool>,
    pub(super) redirect: Key<String>,
    pub(super) status: Key<u16>,
    pub(super) body: Key<String>,
    pub(super) content_type: Key<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StickySyntax {
    pub(super) cookie: Key<String>,
    pub(super) max_age: Key<Period>,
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

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JwtSyntax {
    pub(super) issuer: String,
    pub(super) audience: Key<toml::Value>,
    pub(super) jwks: Key<String>,
    pub(super) jwks_url: Key<String>,
    pub(super) jwks_authority: Key<String>,
    pub(super) jwks_refresh: Key<Period>,
    pub(super) jwks_allow_http: Key<bool>,
    pub(super) public_key: Key<String>,
    pub(super) secret: Key<String>,
    pub(super) leeway: Option<Period>,
    pub(super) cookie: Key<String>,
    pub(super) cookie_origins: Key<Vec<Text>>,
}

impl DocumentSyntax {
    pub(super) fn is_marked(&self) -> bool {
        self.strict.as_ref().is_some_and(|it| *it.get_ref())
    }
}

impl RouteSyntax {
    /// The same route, with the default of each rule that it lacks. A route whose own `auth` has no claims takes no rules on them.
    pub(super) fn or(self, defaults: Self) -> Self {
        let auth = self.auth.as_ref().map(|it| it.get_ref().as_str());
        let (has_token, has_claims) = (auth != Some("none"), !matches!(auth, Some("none" | "token")));
        let (has_key, has_cookie) =
            (self.key.is_some(), self.sticky.as_ref().is_some_and(|it| it.get_ref().0.is_some()));
        Self {
            scheme: self.scheme.or(defaults.scheme),
            sticky: self.sticky.or(defaults.sticky.filter(|_| !has_key)),
            max_body_bytes: self.max_body_bytes.or(defaults.max_body_bytes),
            scopes: self.scopes.or(defaults.scopes.filter(|_| has_claims)),
            claims: self.claims.or(defaults.claims.filter(|_| has_claims)),
            end_with_token: self.end_with_token.or(defaults.end_with_token.filter(|_| has_token)),
            timeout: self.timeout.or(defaults.timeout),
            attempt_timeout: self.attempt_timeout.or(defaults.attempt_timeout),
            retries: self.retries.or(defaults.retries),
            repeatable: self.repeatable.or(defaults.repeatable),
            breaker: self.breaker.or(defaults.breaker),
            max_concurrent: self.max_concurrent.or(defaults.max_concurrent),
            balancer: self.balancer.or(defaults.balancer),
            key: self.key.or(defaults.key.filter(|_| !has_cookie)),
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
