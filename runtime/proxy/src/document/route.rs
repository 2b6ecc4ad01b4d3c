//! One route after its checks: conditions, rules and weighted targets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use synod::internal::wire::address::stable_hash;
use synod::protocols::prng::Prng;
use synod_discovery::calls::{BalancerConfig, BreakerConfig, Policy, Strategy};
use toml::Spanned;

use crate::auth::identity::Authentication;
use crate::document::access::AccessRules;
use crate::document::cors::Cors;
use crate::document::error::{Checked, Mistake, absent, read};
use crate::document::header_edits::HeaderEdits;
use crate::document::matcher::Matcher;
use crate::document::mesh_names::MESH_TAG;
use crate::document::separators::SeparatedValue;
use crate::document::sticky::StickyCookie;
use crate::document::syntax::{
    BreakerSyntax, DocumentSyntax, Key, RateLimitSyntax, RouteSyntax, TargetSyntax,
};
use crate::document::target::RouteTarget;
use crate::document::template::{Template, TemplateScope};
use crate::document::values::{OneOrMany, Period};
use crate::login::jwt::JwtIssuer;
use crate::rate_limit::buckets::Quota;

const NAME_BYTES_MAX: usize = 64;
const TARGETS_MAX: usize = 16;
const RETRIES_MAX: u32 = 10;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const DEFAULT_MAX_CONCURRENT: u32 = 10_000;
const AUTH_ADVICE: &str = "`auth`: write auth = \"login\", or \"none\" to admit everybody";
const METHODS_ADVICE: &str = "`methods`: write methods = [\"GET\"] to read, or [\"POST\"]";

#[derive(Debug)]
pub(crate) struct ProxyRoute {
    pub(crate) name: String,
    pub(crate) matcher: Matcher,
    pub(crate) authentication: Authentication,
    pub(crate) access: AccessRules,
    /// The separators that any route to its kinds has beside a value that its own ids use.
    pub(super) separated: Vec<SeparatedValue>,
    pub(crate) token_end: TokenEnd,
    pub(crate) body_bytes_max: Option<u64>,
    pub(crate) sticky: Option<StickyCookie>,
    pub(crate) rate_limit: Option<RateLimit>,
    /// The `max_concurrent` of which each client has a share. With it, a route without `rate_limit` has the default one.
    pub(crate) shared_concurrency: Option<usize>,
    pub(crate) cors: Option<Cors>,
    pub(crate) rewrite: Option<Template>,
    pub(crate) request_headers: HeaderEdits,
    pub(crate) response_headers: HeaderEdits,
    pub(crate) key: Option<Template>,
    pub(crate) timeout: Duration,
    /// The document sets `timeout` or `attempt_timeout`.
    pub(crate) has_own_timeout: bool,
    pub(crate) has_access_log: bool,
    pub(crate) targets: Vec<WeightedTarget>,
    /// Above 0.
    pub(crate) total_weight: u64,
    repeatable: Option<bool>,
}

#[derive(Debug)]
pub(crate) struct WeightedTarget {
    pub(crate) target: RouteTarget,
    pub(crate) weight: u64,
    /// Its place in the document.
    pub(super) offset: usize,
    /// The name in the metrics of calls.
    pub(crate) callee: String,
    pub(crate) policy: Policy,
    /// The name of its route, which shares its breaker, balancer and limits with no other.
    pub(crate) scope: String,
}

#[derive(Debug)]
pub(crate) struct RateLimit {
    pub(crate) quota: Quota,
    pub(crate) by: Template,
    pub(crate) description: String,
}

/// Which open requests of a route end with their token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenEnd {
    /// Event streams, WebSockets and gRPC streams. The default.
    Streams,
    /// With `end_with_token = true`, and on a route of live reads.
    AllRequests,
    /// With `end_with_token = false`.
    NoRequest,
}

pub(super) type Issuers = BTreeMap<String, Arc<JwtIssuer>>;

impl ProxyRoute {
    pub(super) fn read(
        written: &Spanned<RouteSyntax>,
        document: &DocumentSyntax,
        issuers: &Issuers,
    ) -> Checked<Self> {
        let route = &written.get_ref().clone().or(document.defaults.clone());
        let missing = |key| Mistake::at(written, format_args!("this route lacks the key `{key}`"));
        let name = read(route.name.as_ref().ok_or_else(|| missing("name"))?, |name| route_name(name))?;
        let lacks = |key| Mistake::at(written, format_args!("the route {name} lacks the key {key}"));
        let auth = route.auth.as_ref().ok_or_else(|| lacks(AUTH_ADVICE))?;
        route.methods.as_ref().ok_or_else(|| lacks(METHODS_ADVICE))?;
        let matcher = Matcher::read(route, route.path.as_ref().ok_or_else(|| missing("path"))?)?;
        let authentication = read(auth, |auth| authentication(auth, issuers))?;
        let scope = TemplateScope {
            path: &matcher.path,
            has_client: !matches!(authentication, Authentication::None),
            has_claims: matches!(authentication, Authentication::Jwt(_) | Authentication::Login),
        };
        let timeout = positive_time(&route.timeout)?.unwrap_or(DEFAULT_TIMEOUT);
        let to = route.to.as_ref().ok_or_else(|| missing("to"))?;
        let targets = targets(to, route, &name, scope, &policy(route, timeout)?)?;
        let has_http = targets.iter().any(|it| matches!(it.target, RouteTarget::Http(_)));
        if let Some(rewrite) = route.rewrite.as_ref().filter(|_| !has_http) {
            return Err(Mistake::at(rewrite, "rewrite applies only to an HTTP target"));
        }
        let limit = route.rate_limit.as_ref().and_then(|it| it.get_ref().0.as_ref());
        let cors = route.cors.as_ref().and_then(|it| it.get_ref().0.as_ref()).map(Cors::read).transpose()?;
        let ends = route.end_with_token.as_ref().filter(|it| *it.get_ref());
        absent(ends.filter(|_| !scope.has_client), "end_with_token needs auth in each route that has it")?;
        let sticky = route.sticky.as_ref().and_then(|it| it.get_ref().0.as_ref()).filter(|_| has_http);
        let rewrite = route.rewrite.as_ref().map(|it| read(it, |it| Template::parse_path(it, scope)));
        let max_concurrent = route.max_concurrent.as_ref().map_or(DEFAULT_MAX_CONCURRENT, |it| *it.get_ref());
        let mut access = AccessRules::read(route, scope)?;
        access.inherit(&document.defaults, scope)?;
        let checked = Self {
            access,
            token_end: token_end(route, &targets),
            body_bytes_max: route.max_body_bytes.filter(|bytes| *bytes > 0),
            sticky: sticky.map(|it| StickyCookie::read(it, &name, cors.as_ref())).transpose()?,
            rate_limit: limit.map(|limit| rate_limit(limit, scope)).transpose()?,
            shared_concurrency: has_limits(route, &targets).then_some(max_concurrent as usize),
            cors,
            separated: Vec::new(),
            rewrite: rewrite.transpose()?,
            request_headers: HeaderEdits::read(route.request_headers.as_ref(), scope)?,
            response_headers: HeaderEdits::read(route.response_headers.as_ref(), scope)?,
            key: route.key.as_ref().map(|it| read(it, |it| key(it, scope))).transpose()?,
            has_own_timeout: route.timeout.is_some() || route.attempt_timeout.is_some(),
            has_access_log: route.access_log.unwrap_or(false),
            total_weight: targets.iter().map(|it| it.weight).sum(),
            repeatable: if route.retries.as_ref().is_some_and(|it| *it.get_ref() == 0) {
                Some(false)
            } else {
                route.repeatable
            },
            name,
            matcher,
            authentication,
            timeout,
            targets,
        };
        let is_unhashed = sticky.is_some() && route.balancer.is_some_and(|it| it != Strategy::ConsistentHash);
        absent(route.sticky.as_ref().filter(|_| is_unhashed), "sticky needs the balancer consistent_hash")?;
        checked.check_cookies(written.get_ref()).map_err(|reason| Mistake::at(written, reason))?;
        Ok(checked)
    }

    /// `own` is without the defaults.
    fn check_cookies(&self, own: &RouteSyntax) -> Result<(), &'static str> {
        match (&self.sticky, self.authentication.cookie()) {
            (None, _) if own.sticky.as_ref().is_some_and(|it| it.get_ref().0.is_some()) => {
                Err("sticky applies only to an HTTP target")
            }
            (Some(_), _) if self.key.is_some() => Err("a route has sticky or key, not both"),
            (Some(sticky), Some(token)) if sticky.name == token.name => {
                Err("the sticky cookie would replace the token: give it another name")
            }
            _ => Ok(()),
        }
    }

    pub(crate) const fn is_limited(&self) -> bool {
        self.rate_limit.is_some() || self.shared_concurrency.is_some()
    }

    pub(crate) fn carries_reads(&self) -> bool {
        self.targets.iter().any(|it| matches!(it.target, RouteTarget::LiveReads))
    }

    /// Whether a request may be repeated after an unknown outcome.
    pub(crate) fn is_repeatable(&self, method: &Method) -> bool {
        self.repeatable.unwrap_or_else(|| method.is_idempotent())
    }

    /// The position of the target for a key. Growing the weight of the first or last target only moves keys to it.
    pub(crate) fn target_of_key(&self, key: &str) -> usize {
        self.target_at(Prng::fork(stable_hash(key.as_bytes()), stable_hash(self.name.as_bytes())).next_u64())
    }

    /// The position of the target for a uniform number.
    pub(crate) fn target_at(&self, draw: u64) -> usize {
        let (point, mut sum) = ((u128::from(draw) * u128::from(self.total_weight)) >> 64, 0);
        let holds_point = |target: &WeightedTarget| {
            sum += u128::from(target.weight);
            point < sum
        };
        self.targets.iter().position(holds_point).expect("the point is below the total weight")
    }
}

fn token_end(route: &RouteSyntax, targets: &[WeightedTarget]) -> TokenEnd {
    let is_live = |it: &WeightedTarget| it.target.is_live() || matches!(it.target, RouteTarget::LiveReads);
    if targets.iter().any(is_live) {
        return TokenEnd::AllRequests;
    }
    match route.end_with_token.as_ref().map(Spanned::get_ref) {
        None => TokenEnd::Streams,
        Some(true) => TokenEnd::AllRequests,
        Some(false) => TokenEnd::NoRequest,
    }
}

/// Whether the default limits apply. A file or a fixed answer costs no more than its refusal.
fn has_limits(route: &RouteSyntax, targets: &[WeightedTarget]) -> bool {
    route.rate_limit.as_ref().is_none_or(|it| it.get_ref().0.is_some())
        && targets.iter().any(|it| !matches!(it.target, RouteTarget::File(_) | RouteTarget::Answer(_)))
}

fn route_name(name: &str) -> Result<String, String> {
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'_');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(name.to_owned());
    }
    Err(format!("{name:?} is no name of a route: use 1 to {NAME_BYTES_MAX} of a-z, 0-9, - and _"))
}

fn authentication(text: &str, issuers: &Issuers) -> Result<Authentication, String> {
    match (text, text.strip_prefix("jwt.")) {
        ("none", _) => Ok(Authentication::None),
        ("token", _) => Ok(Authentication::Token),
        ("login", _) => Ok(Authentication::Login),
        (_, Some(name)) => issuers
            .get(name)
            .cloned()
            .map(Authentication::Jwt)
            .ok_or_else(|| format!("there is no table [{text}]")),
        _ => Err("auth is \"none\", \"token\", \"login\" or \"jwt.NAME\"".to_owned()),
    }
}

fn key(text: &str, scope: TemplateScope<'_>) -> Result<Template, String> {
    let template = Template::parse(text, scope)?;
    if template.constant().is_some() {
        return Err(
            "this key sends all requests to one instance: write a variable, such as \"{header.x-user}\""
                .to_owned(),
        );
    }
    Ok(template)
}

fn targets(
    to: &Spanned<OneOrMany<TargetSyntax>>,
    route: &RouteSyntax,
    name: &str,
    scope: TemplateScope<'_>,
    policy: &Policy,
) -> Checked<Vec<WeightedTarget>> {
    let written = match to.get_ref() {
        OneOrMany::One(target) => &vec![Spanned::new(to.span(), target.clone())],
        OneOrMany::Many(targets) => targets,
    };
    let weight = |target: &Spanned<TargetSyntax>| u64::from(target.get_ref().weight.unwrap_or(1));
    if written.len() > TARGETS_MAX || written.iter().all(|target| weight(target) == 0) {
        return Err(Mistake::at(
            to,
            format_args!("give 1 to {TARGETS_MAX} targets, and one a weight above 0"),
        ));
    }
    let weighted = |written: &Spanned<TargetSyntax>| {
        let (target, policy) = (RouteTarget::read(written, scope)?, policy.clone());
        let (callee, policy) = match &target {
            RouteTarget::Http(http) => (
                http.service.clone().unwrap_or_else(|| format!("route/{name}")),
                http.tags
                    .iter()
                    .map(String::as_str)
                    .chain(http.is_mesh.then_some(MESH_TAG))
                    .fold(policy, Policy::tag)
                    .addresses(http.addresses.clone()),
            ),
            RouteTarget::Answer(_)
            | RouteTarget::File(_)
            | RouteTarget::SignIn
            | RouteTarget::OpenApi(_)
            | RouteTarget::LiveReads => (String::new(), policy),
            RouteTarget::Actor(actor) => (actor.name.clone(), policy),
            RouteTarget::Index(index) => {
                let policy = if route.breaker.is_some() { policy } else { policy.without_breaker() };
                (format!("entities/{}", index.kind), entity_policy(policy, route, Duration::ZERO))
            }
            // One shard without a majority must not open a breaker for all entities of the kind.
            RouteTarget::Entity(entity) => {
                let policy = if route.breaker.is_some() { policy } else { policy.without_breaker() };
                (format!("entities/{}", entity.kind), entity_policy(policy, route, entity.wait()))
            }
        };
        Ok(WeightedTarget {
            target,
            weight: weight(written),
            offset: written.span().start,
            callee,
            policy,
            scope: name.to_owned(),
        })
    };
    written.iter().map(weighted).collect()
}

/// The entities' own retries remove duplicates, so there is one attempt. It ends by its own timer, which knows the outcome.
fn entity_policy(policy: Policy, route: &RouteSyntax, wait: Duration) -> Policy {
    let timeout = route.timeout.as_ref().map_or(DEFAULT_TIMEOUT, |it| it.get_ref().0);
    let deadline = timeout + wait + Duration::from_secs(1);
    policy.attempts(1).deadline(deadline).attempt_timeout(deadline)
}

fn policy(route: &RouteSyntax, timeout: Duration) -> Checked<Policy> {
    let retries = route.retries.as_ref().map(|it| number(it, 0, RETRIES_MAX)).transpose()?;
    let concurrent = route.max_concurrent.as_ref().map(|it| number(it, 1, u32::MAX)).transpose()?;
    let mut policy = Policy::default()
        .deadline(timeout)
        .attempts(1 + retries.unwrap_or(2))
        .max_concurrent(concurrent.unwrap_or(DEFAULT_MAX_CONCURRENT));
    if let Some(time) = positive_time(&route.attempt_timeout)? {
        policy = policy.attempt_timeout(time);
    }
    if let Some(strategy) = route.balancer {
        let mut config = BalancerConfig::sticky();
        config.strategy = strategy;
        policy = policy.balancer(config);
    }
    Ok(match route.breaker.as_ref().map(|it| &it.get_ref().0) {
        None => policy.breaker(BreakerConfig::for_outages()),
        Some(None) => policy.without_breaker(),
        Some(Some(syntax)) => policy.breaker(breaker(syntax)?),
    })
}

fn breaker(syntax: &BreakerSyntax) -> Checked<BreakerConfig> {
    let mut config = BreakerConfig::default();
    config.consecutive_failures = syntax.failures.unwrap_or(config.consecutive_failures);
    if let Some(percent) = &syntax.percent {
        config.failure_percent = number(percent, 1, 100)?;
    }
    if let Some(calls) = &syntax.minimum_calls {
        config.minimum_calls = number(calls, 1, u32::MAX)?;
    }
    config.slow_call = positive_time(&syntax.slow_call)?;
    config.open_for = positive_time(&syntax.open_for)?.unwrap_or(config.open_for);
    config.longest_open = config.longest_open.max(config.open_for);
    Ok(config)
}

fn rate_limit(syntax: &RateLimitSyntax, scope: TemplateScope<'_>) -> Checked<RateLimit> {
    let requests = number(&syntax.requests, 1, u32::MAX)?;
    let burst = syntax.burst.as_ref().map_or(Ok(requests), |burst| number(burst, 1, u32::MAX))?;
    let period = positive_time(&syntax.per)?.unwrap_or(Duration::from_secs(1));
    let default = if scope.has_client { "{client}" } else { "{address}" };
    let by = syntax.by.clone().unwrap_or_else(|| Spanned::new(syntax.requests.span(), default.to_owned()));
    // A word without braces, such as "address", would put all clients under one limit.
    if !by.get_ref().contains('{') && by.get_ref() != "all" {
        return Err(Mistake::at(
            &by,
            "by is a template such as \"{address}\", or \"all\" for one limit of all clients",
        ));
    }
    let description = format!("{requests} per {period:?} by {}", by.get_ref());
    Ok(RateLimit {
        description,
        quota: Quota::new(requests, period, burst),
        by: read(&by, |by| Template::parse(by, scope))?,
    })
}

fn number(value: &Spanned<u32>, least: u32, most: u32) -> Checked<u32> {
    read(value, |number| match *number {
        number if number < least => Err(format!("the minimum is {least}")),
        number if number > most => Err(format!("the maximum is {most}")),
        number => Ok(number),
    })
}

fn positive_time(value: &Key<Period>) -> Checked<Option<Duration>> {
    let check = |time: &Period| {
        (time.0 >= Duration::from_millis(1))
            .then_some(time.0)
            .ok_or_else(|| "the minimum is \"1ms\"".to_owned())
    };
    value.as_ref().map(|time| read(time, check)).transpose()
}
