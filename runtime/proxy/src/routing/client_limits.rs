//! The limits of one client on a route: the route's own `rate_limit`, and the default ones.

use std::borrow::Cow;
use std::time::Duration;

use hyper::{Method, StatusCode};
use synod::internal::actors::actor::{CallerShare, ShareCharge, ShareCounter, counted_address};

use crate::auth::identity::Authentication;
use crate::document::route::ProxyRoute;
use crate::document::template::Variables;
use crate::message::error::ProxyError;
use crate::rate_limit::buckets::Quota;
use crate::rate_limit::limiter::ClientLimiter;
use crate::routing::carried_counts::{CarriedRead, ReadNovelty};

/// The default rate of one user's writes, per second.
const WRITES_PER_SECOND: u32 = 20;
/// Reads get this many times more. So do an address and a client of the token file, which may stand for many users.
const FACTOR: u32 = 10;
const BURST_SECONDS: u32 = 10;

/// Counts a request towards its rates and shares.
pub(super) async fn admit(
    route: &ProxyRoute,
    limiter: &ClientLimiter,
    open: &ShareCounter,
    variables: Variables<'_>,
    carried: Option<CarriedRead<'_>>,
) -> Result<Option<ShareCharge>, ProxyError> {
    let (address, caller) = (counted_address(variables.address), variables.identity.map(|it| &it.name));
    let refusal = |limit: &str, wait| {
        let message = format_args!("this client has reached {limit} of the route {}", route.name);
        ProxyError::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", message).with_retry_after(Some(wait))
    };
    let client = caller.cloned().unwrap_or_else(|| address.to_string());
    let (limit, counted) = match &route.rate_limit {
        Some(limit) => ("the rate limit", limit.by.text(Variables { address, ..variables })?),
        None => ("the default rate limit", Cow::from(client.as_str())),
    };
    let counting = count(route, limiter, &counted, &variables.head.method);
    if let Some(CarriedRead { name, path, counts }) = carried {
        let read = format!("{client}\n{name}={path}");
        let novelty =
            if limiter.knows_read(&route.name, &read) { ReadNovelty::Reopened } else { ReadNovelty::New };
        let counting = Box::pin(counts.count(format!("{}/{counted}", route.name), novelty, counting));
        counting.await.map_err(|wait| refusal(limit, wait))?;
        limiter.remember_read(&route.name, &read);
    } else {
        counting.await.map_err(|wait| refusal(limit, wait))?;
    }
    let Some(budget) = route.shared_concurrency else { return Ok(None) };
    open.enter(CallerShare::at(address, caller.map(String::as_str)), budget)
        .map(Some)
        .ok_or_else(|| refusal("its share of max_concurrent", Duration::ZERO))
}

/// The route's rate limit in words.
pub(super) fn describe(route: &ProxyRoute) -> Option<String> {
    let [writes, reads] = default_rates(route);
    let default = || route.is_limited().then(|| format!("default: {writes} writes, {reads} reads per 1s"));
    route.rate_limit.as_ref().map(|it| it.description.clone()).or_else(default)
}

/// Counts one request, or gives the time until one is admitted.
async fn count(
    route: &ProxyRoute,
    limiter: &ClientLimiter,
    client: &str,
    method: &Method,
) -> Result<(), Duration> {
    if let Some(limit) = &route.rate_limit {
        return limiter.acquire(&route.name, client, limit.quota).await;
    }
    let rate = default_rates(route)[usize::from(method.is_safe())];
    limiter.acquire_here(&route.name, client, Quota::new(rate, Duration::from_secs(1), rate * BURST_SECONDS))
}

/// Of writes and of reads.
const fn default_rates(route: &ProxyRoute) -> [u32; 2] {
    let writes = match route.authentication {
        Authentication::Jwt(_) | Authentication::Login => WRITES_PER_SECOND,
        Authentication::None | Authentication::Token => WRITES_PER_SECOND * FACTOR,
    };
    [writes, writes * FACTOR]
}
