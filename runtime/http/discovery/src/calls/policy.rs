//! [`Policy`], the settings of all calls to one callee, and [`CallOptions`], those of a single call.

use std::collections::BTreeSet;
use std::time::Duration;

use synod::actor::Backoff;
use synod::internal::wire::address::stable_hash;
use synod::protocols::balance::BalancerConfig;
use synod::protocols::resilience::{BreakerConfig, RetryBudgetConfig};

/// A longer time counts as this one, so that adding it to an instant cannot overflow.
const LONGEST: Duration = Duration::from_secs(24 * 60 * 60);

/// How calls to one callee are limited, repeated and balanced. Every value is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Policy {
    pub(super) deadline: Duration,
    pub(super) attempt_timeout: Option<Duration>,
    pub(super) attempts: u32,
    pub(super) backoff: Backoff,
    pub(super) budget: RetryBudgetConfig,
    /// `None` for the default of the kind of client.
    pub(super) breaker: Option<BreakerConfig>,
    pub(super) max_concurrent: u32,
    /// Calls, period and burst.
    pub(super) rate_limit: Option<(u32, Duration, u32)>,
    pub(super) balancer: BalancerConfig,
    pub(super) tags: BTreeSet<String>,
    pub(super) keep_last_list: Duration,
    /// If not empty, they replace the registry's instances.
    pub(super) addresses: Vec<(String, u16)>,
    pub(super) scope: Option<String>,
}

/// What differs from one call to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct CallOptions {
    pub(super) is_repeatable: bool,
    pub(super) hash_key: Option<u64>,
    pub(super) pinned: Option<u64>,
    pub(super) deadline: Option<Duration>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(5),
            attempt_timeout: None,
            attempts: 3,
            backoff: Backoff::between(Duration::from_millis(10), Duration::from_secs(1)).jitter(50),
            budget: RetryBudgetConfig::default(),
            breaker: None,
            max_concurrent: 1_024,
            rate_limit: None,
            balancer: BalancerConfig::sticky(),
            tags: BTreeSet::new(),
            keep_last_list: Duration::from_secs(30),
            addresses: Vec::new(),
            scope: None,
        }
    }
}

impl Policy {
    /// The time for a call with all its attempts. Default 5 s, maximum one day.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline: deadline.min(LONGEST), ..self }
    }

    /// The time for one attempt. By default it has all that is left of the deadline.
    pub fn attempt_timeout(self, timeout: Duration) -> Self {
        Self { attempt_timeout: Some(timeout.min(LONGEST)), ..self }
    }

    /// Maximum number of attempts of a call. Default 3. With 1 or 0 nothing is repeated.
    pub fn attempts(self, attempts: u32) -> Self {
        Self { attempts, ..self }
    }

    /// The pauses between attempts. By default they double from 10 ms to 1 s, and up to half of each is random.
    pub fn backoff(self, backoff: Backoff) -> Self {
        let (first, most) = (backoff.first.min(LONGEST), backoff.most.min(LONGEST));
        Self { backoff: Backoff { first, most, ..backoff }, ..self }
    }

    /// The circuit breaker, which counts each call once, by its last attempt. A trial may take until the deadline.
    ///
    /// The default is [`BreakerConfig::for_outages`], and for a dependency [`BreakerConfig::default`].
    pub fn breaker(self, breaker: BreakerConfig) -> Self {
        Self { breaker: Some(breaker), ..self }
    }

    /// The circuit breaker never opens.
    pub fn without_breaker(mut self) -> Self {
        let breaker = self.breaker.get_or_insert_default();
        (breaker.failure_percent, breaker.consecutive_failures, breaker.slow_call) = (u32::MAX, 0, None);
        self
    }

    /// The bulkhead: maximum number of calls in progress. A further one fails at once. Default 1,024.
    pub fn max_concurrent(self, max_concurrent: u32) -> Self {
        Self { max_concurrent, ..self }
    }

    /// Allows this node `calls` attempts in each `period`, and `burst` at once. Both count as at least 1. Default: no limit.
    pub fn rate_limit(self, calls: u32, period: Duration, burst: u32) -> Self {
        Self { rate_limit: Some((calls, period, burst)), ..self }
    }

    /// How instances are chosen and ejected. The default is [`BalancerConfig::sticky`].
    pub fn balancer(self, balancer: BalancerConfig) -> Self {
        Self { balancer, ..self }
    }

    /// Calls only instances with this tag, and with all tags given before.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.insert(tag.into());
        self
    }

    /// When all instances fail their checks, calls go on for this long to those that the client saw healthy. Default 30 s.
    ///
    /// That never includes an instance that was deregistered, is in maintenance, or whose node is gone.
    pub fn keep_last_list(self, time: Duration) -> Self {
        Self { keep_last_list: time, ..self }
    }

    /// Calls these distinct hosts and ports, and not the registry's instances.
    #[doc(hidden)]
    pub fn addresses(self, addresses: Vec<(String, u16)>) -> Self {
        Self { addresses, ..self }
    }

    /// Shares no state with clients of another scope. The node does not limit the number of such clients, so the caller has to.
    #[doc(hidden)]
    pub fn scope(self, scope: &str) -> Self {
        Self { scope: Some(scope.to_owned()), ..self }
    }
}

impl CallOptions {
    /// A call that is repeated only if it was not executed.
    pub fn new() -> Self {
        Self::default()
    }

    /// The call may take effect twice without harm, so it is also repeated after an unknown outcome.
    pub const fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// Calls with one key go to one instance, unless it fails. Only the consistent hash uses the key.
    pub fn key(self, key: impl AsRef<[u8]>) -> Self {
        Self { hash_key: Some(stable_hash(key.as_ref())), ..self }
    }

    /// The first attempt goes to the instance whose id has this `stable_hash`, while that gets calls. It needs a [`key`](Self::key).
    #[doc(hidden)]
    pub const fn pinned(self, pinned: Option<u64>) -> Self {
        Self { pinned, ..self }
    }

    /// Shortens the policy's deadline, for example to the time that your own caller has left.
    pub const fn deadline(self, deadline: Duration) -> Self {
        Self { deadline: Some(deadline), ..self }
    }
}
