//! The queries and JSON bodies of requests. An unknown parameter or field is refused by its name.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::web::Query;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_http::{HttpError, HttpResult, RouteRequest};

use crate::registry::{Check, CheckKind, CheckTls, Health, Instance};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(10);

/// An instance. Its service and id stand in the path.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(super) struct InstanceBody {
    address: String,
    port: u16,
    tags: Vec<String>,
    weight: Option<u32>,
    zone: String,
    metadata: BTreeMap<String, String>,
    checks: Vec<CheckBody>,
}

/// A check, with exactly one of `ttl_ms`, `http`, `grpc`, `tcp` and `actor`. Answers show checks in the same form.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(super) struct CheckBody {
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    http: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    grpc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tcp: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    actor: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<CheckTls>,
    #[serde(skip_serializing_if = "Option::is_none")]
    interval_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    successes: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failures: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deregister_after_ms: Option<u64>,
    #[serde(skip_serializing)]
    initial: Option<Health>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(super) struct HeartbeatBody {
    /// Needed only if the instance has several checks with a time to live.
    pub(super) check: Option<String>,
    pub(super) health: Option<Health>,
    pub(super) output: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(super) struct MaintenanceBody {
    pub(super) reason: String,
}

/// The body as JSON in UTF-8, with or without a byte order mark.
pub(super) fn required<T: DeserializeOwned>(request: &RouteRequest) -> HttpResult<T> {
    let refused = |reason: &str| HttpError::bad_request(format!("the body: {reason}"));
    match &request.body()[..] {
        [] => Err(refused("it is empty: send a JSON object")),
        [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [0, ..] | [_, 0, ..] => {
            Err(refused("it is UTF-16: send it as UTF-8"))
        }
        [0xEF, 0xBB, 0xBF, json @ ..] | json => {
            serde_json::from_slice(json).map_err(|error| refused(&error.to_string()))
        }
    }
}

/// As [`required`], but an empty body has the defaults.
pub(super) fn optional<T: DeserializeOwned + Default>(request: &RouteRequest) -> HttpResult<T> {
    if request.body().is_empty() { Ok(T::default()) } else { required(request) }
}

/// The parameters of the query, if it has only these and `timeout_ms`.
pub(super) fn query(request: &RouteRequest, known: &[&str]) -> HttpResult<Vec<(String, String)>> {
    let pairs = Query::<Vec<(String, String)>>::from_query(request.http().query_string());
    let pairs = pairs.map_err(HttpError::bad_request)?.into_inner();
    let known = [known, &["timeout_ms"]].concat();
    match pairs.iter().find(|(name, _)| !known.contains(&name.as_str())) {
        Some((name, _)) => Err(HttpError::bad_request(format!(
            "the parameter {name:?} does not apply here, known are: {}",
            known.join(", ")
        ))),
        None => Ok(pairs),
    }
}

impl InstanceBody {
    pub(super) fn into_instance(self, service: &str, id: &str) -> HttpResult<Instance> {
        let mut instance = Instance::new(service, id).at(self.address, self.port).zone(self.zone);
        instance.weight = self.weight.unwrap_or(instance.weight);
        (instance.tags, instance.metadata) = (self.tags, self.metadata);
        for (position, check) in self.checks.into_iter().enumerate() {
            let refused = |reason| HttpError::bad_request(format!("the body: checks[{position}] {reason}"));
            instance.checks.push(check.into_check().map_err(refused)?);
        }
        Ok(instance)
    }
}

impl CheckBody {
    pub(super) fn of(check: &Check) -> Self {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let common = || Self {
            id: check.id.clone(),
            name: check.name.clone(),
            deregister_after_ms: check.deregister_after.map(ms),
            ..Self::default()
        };
        let active = || Self {
            interval_ms: Some(ms(check.interval)),
            timeout_ms: Some(ms(check.timeout)),
            successes: Some(check.successes),
            failures: Some(check.failures),
            tls: check.tls.clone(),
            ..common()
        };
        match &check.kind {
            CheckKind::Ttl => Self { ttl_ms: Some(ms(check.interval)), ..common() },
            CheckKind::Http(url) => Self { http: Some(url.clone()), ..active() },
            CheckKind::Grpc(target) => Self { grpc: Some(target.clone()), ..active() },
            CheckKind::Tcp(address) => Self { tcp: Some(address.clone()), ..active() },
            CheckKind::Actor(name) => Self { actor: Some(name.clone()), ..active() },
        }
    }

    fn into_check(self) -> Result<Check, &'static str> {
        let interval = self.interval_ms.map_or(DEFAULT_INTERVAL, Duration::from_millis);
        let has_active_fields =
            self.interval_ms.or(self.timeout_ms).is_some() || self.successes.or(self.failures).is_some();
        let mut check = match (self.ttl_ms, self.http, self.tcp, self.actor, self.grpc) {
            (Some(_), None, None, None, None) if has_active_fields => {
                return Err("has ttl_ms, so it takes no interval_ms, timeout_ms, successes or failures");
            }
            (Some(ttl_ms), None, None, None, None) => Check::ttl(Duration::from_millis(ttl_ms)),
            (None, Some(url), None, None, None) => Check::http(url, interval),
            (None, None, Some(address), None, None) => Check::tcp(address, interval),
            (None, None, None, Some(name), None) => Check::actor(name, interval),
            (None, None, None, None, Some(target)) => Check::grpc(target, interval),
            _ => return Err("needs exactly one of ttl_ms, http, grpc, tcp and actor"),
        };
        (check.id, check.name, check.tls) = (self.id, self.name, self.tls);
        check.timeout = self.timeout_ms.map_or(check.timeout, Duration::from_millis);
        check.successes = self.successes.unwrap_or(check.successes);
        check.failures = self.failures.unwrap_or(check.failures);
        check.deregister_after = self.deregister_after_ms.map(Duration::from_millis);
        check.initial = self.initial.unwrap_or(check.initial);
        Ok(check)
    }
}
