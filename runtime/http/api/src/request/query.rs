//! Parses a request's query and headers. An unknown or repeated parameter is refused.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::HttpRequest;
use bytes::Bytes;
use synod::protocols::LogIndex;
use synod::protocols::small_code::CollectMap;
use synod::services::kv::{Consistency, Expect, LeaseId, Range};

use crate::config::Config;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::key;

const IDEMPOTENCY_KEY_LIMIT: usize = 255;
const RANGE_LIMIT: usize = 1000;
/// The parameters by which a write names its condition.
const EXPECTATIONS: [&str; 3] = ["expect", "expect_absent", "expect_index"];

/// The parameters of a query, each at most once.
pub(crate) struct Query<'a> {
    parameters: BTreeMap<&'a str, &'a str>,
}

impl<'a> Query<'a> {
    /// The request's query, if it has no parameters but these.
    pub(crate) fn of(request: &'a HttpRequest, known: &[&str]) -> Result<Self, Fault> {
        let mut parameters = BTreeMap::new();
        for (name, value) in encoded_pairs(request) {
            if !known.contains(&name) {
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                return Err(Fault::Malformed(format!(
                    "the parameter {name:?} does not apply here, known are: {known}"
                )));
            }
            if parameters.insert(name, value).is_some() {
                return Err(Fault::Malformed(format!("the parameter {name:?} stands twice")));
            }
        }
        Ok(Self { parameters })
    }

    /// One parameter of a query whose others the handler reads itself.
    pub(crate) fn only(request: &'a HttpRequest, name: &str) -> Self {
        Self { parameters: encoded_pairs(request).filter(|(other, _)| *other == name).collect_map() }
    }

    /// Whether the query has the parameter.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.parameters.contains_key(name)
    }

    /// A parameter's text; a plus sign stands for a space.
    pub(crate) fn text(&self, name: &str) -> Result<Option<String>, Fault> {
        let Some(value) = self.parameters.get(name) else { return Ok(None) };
        key::text(&spaced(value)).map(Some).map_err(|reason| malformed(name, reason))
    }

    /// A parameter that is a number.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Fault> {
        let Some(value) = self.parameters.get(name) else { return Ok(None) };
        value.parse().map(Some).map_err(|_| malformed(name, "it is no whole number"))
    }

    /// What a read may miss.
    pub(crate) fn consistency(&self) -> Result<Consistency, Fault> {
        match self.parameters.get("consistency").copied() {
            None | Some("linearizable") => Ok(Consistency::Linearizable),
            Some("confirmed") => Ok(Consistency::Confirmed),
            Some("follower") => Ok(Consistency::Follower),
            Some("stale") => Ok(Consistency::Stale),
            Some(_) => Err(malformed("consistency", "use linearizable, confirmed, follower or stale")),
        }
    }

    /// Whether the query has a condition of a write.
    pub(crate) fn has_expectation(&self) -> bool {
        EXPECTATIONS.iter().any(|name| self.has(name))
    }

    /// What has to hold for a write to take place.
    pub(crate) fn expect(&self) -> Result<Expect, Fault> {
        if EXPECTATIONS.iter().filter(|name| self.has(name)).count() > 1 {
            return Err(Fault::Malformed(format!("of {} only one may stand", EXPECTATIONS.join(", "))));
        }
        if let Some(value) = self.parameters.get("expect") {
            let spelt = spaced(value);
            let bytes = key::bytes(&spelt).map_err(|reason| malformed("expect", reason))?;
            return Ok(Expect::Value(Bytes::copy_from_slice(&bytes)));
        }
        if let Some(index) = self.number("expect_index")? {
            return Ok(Expect::Index(LogIndex(index)));
        }
        match self.parameters.get("expect_absent").copied() {
            None | Some("false") => Ok(Expect::Any),
            Some("true") => Ok(Expect::Absent),
            Some(_) => Err(malformed("expect_absent", "use true or false")),
        }
    }

    /// After how many seconds a key shall vanish.
    pub(crate) fn ttl(&self) -> Result<Option<Duration>, Fault> {
        let Some(value) = self.parameters.get("ttl") else { return Ok(None) };
        let seconds = value.parse::<f64>().ok().filter(|seconds| *seconds > 0.0);
        let ttl = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let ttl = ttl.filter(|ttl| !ttl.is_zero());
        ttl.map(Some).ok_or_else(|| malformed("ttl", "it is no positive number of seconds"))
    }

    /// The lease with which a key shall vanish.
    pub(crate) fn lease(&self) -> Result<Option<LeaseId>, Fault> {
        let lease = self.number("lease")?.map(LeaseId);
        if lease.is_some() && self.has("ttl") {
            return Err(Fault::Malformed("of lease, ttl only one may stand".to_owned()));
        }
        Ok(lease)
    }

    /// Which keys a range is for.
    pub(crate) fn range(&self) -> Result<Range, Fault> {
        let prefix = self.text("prefix")?.unwrap_or_default();
        let after = self.text("after")?;
        for text in [Some(&prefix), after.as_ref()].into_iter().flatten() {
            key::check_prefix(text)?;
        }
        let limit = match self.number("limit")? {
            None => RANGE_LIMIT,
            Some(limit) => {
                let limit = usize::try_from(limit).ok().filter(|limit| (1..=RANGE_LIMIT).contains(limit));
                limit.ok_or_else(|| malformed("limit", "it is 1 to 1000"))?
            }
        };
        Ok(Range { prefix, after, limit })
    }

    /// How long the request may take: its parameter or header, or the default.
    pub(crate) fn deadline(&self, request: &HttpRequest, config: &Config) -> Result<Deadline, Fault> {
        Ok(self.asked_deadline(request, config)?.unwrap_or_else(|| Deadline::new(config.timeout)))
    }

    /// How long the request may take, if its parameter or header says so.
    pub(crate) fn asked_deadline(
        &self,
        request: &HttpRequest,
        config: &Config,
    ) -> Result<Option<Deadline>, Fault> {
        self.asked_deadline_of(request, config.timeout_max)
    }

    /// The same for a request that may take so long at most.
    pub(crate) fn asked_deadline_of(
        &self,
        request: &HttpRequest,
        most: Duration,
    ) -> Result<Option<Deadline>, Fault> {
        let header = request.headers().get("Synod-Timeout-Ms");
        let header = header.map(|value| value.to_str().ok().and_then(|text| text.parse().ok()));
        let asked = match (self.number("timeout_ms")?, header) {
            (Some(asked), _) | (None, Some(Some(asked))) => asked,
            (None, Some(None)) => return Err(malformed("Synod-Timeout-Ms", "it is no whole number")),
            (None, None) => return Ok(None),
        };
        if asked == 0 {
            return Err(malformed("timeout_ms", "it is at least 1"));
        }
        Ok(Some(Deadline::new(Duration::from_millis(asked).min(most))))
    }
}

/// What a write and its retries have in common.
pub(crate) fn idempotency_key(request: &HttpRequest) -> Result<Option<String>, Fault> {
    let key = request.headers().get("Idempotency-Key").map(|value| {
        let text = value.to_str().ok().filter(|text| !text.is_empty() && text.len() <= IDEMPOTENCY_KEY_LIMIT);
        text.map(str::to_owned)
            .ok_or_else(|| malformed("Idempotency-Key", "it is 1 to 255 printable ASCII characters"))
    });
    key.transpose()
}

/// Refuses the header on a route that cannot recognise a retry: the client would assume that a retry is safe.
pub(crate) fn refuse_idempotency_key(request: &HttpRequest) -> Result<(), Fault> {
    if request.headers().contains_key("Idempotency-Key") {
        return Err(malformed(
            "Idempotency-Key",
            "only maps and entities recognise a retry, so leave the header out; a retry here would take effect again",
        ));
    }
    Ok(())
}

/// The query's names and values, not yet decoded. `form_urlencoded` would replace bad UTF-8, which a key must not have and `expect` may have.
fn encoded_pairs(request: &HttpRequest) -> impl Iterator<Item = (&str, &str)> {
    let parts = request.query_string().split('&').filter(|part| !part.is_empty());
    parts.map(|part| part.split_once('=').unwrap_or((part, "")))
}

fn spaced(value: &str) -> Cow<'_, str> {
    if value.contains('+') { Cow::Owned(value.replace('+', " ")) } else { Cow::Borrowed(value) }
}

/// A parameter or header that breaks a rule.
pub(crate) fn malformed(name: &str, rule: &str) -> Fault {
    Fault::Malformed(format!("bad {name}: {rule}"))
}
