//! [`Limit`]: the declaration of a limit.

use std::time::Duration;

use synod_protocols::resilience::permits::LimitRules;

/// Limits the calls of the whole cluster to one outside service. Each call names a key, such as its tenant.
///
/// Declare it as a constant. A workflow uses it with `flow.limited(LIMIT, key)`, and other code with [`Limit::call`].
/// While a deploy changes its numbers, the stricter ones count.
///
/// ```
/// use synod::prelude::*;
///
/// const BANK: Limit = Limit::new("bank").each_key(3).each_key_per_second(10).in_all(50);
///
/// # async fn ask_bank(_tenant: &str) -> std::io::Result<u64> { Ok(42) }
/// async fn balance(node: &Node, tenant: &str) -> Result<u64, Box<dyn std::error::Error>> {
///     let answer = BANK.call(node, tenant, ask_bank(tenant)).await?;
///     Ok(answer?)
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    pub(super) name: &'static str,
    pub(super) rules: LimitRules,
}

impl Limit {
    /// A limit without any maximum yet. All programs of a cluster that use this name share it.
    ///
    /// # Panics
    /// Unless the name has 1 to 64 bytes. For a constant, that is an error of the compiler.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        assert!(!name.is_empty() && name.len() <= 64, "the name of a limit has 1 to 64 bytes");
        let rules = LimitRules {
            each_key: u32::MAX,
            each_key_per_second: u32::MAX,
            in_all: u32::MAX,
            longest_call: Duration::from_secs(10),
        };
        Self { name, rules }
    }

    /// Sets the maximum number of calls at a time for each key.
    ///
    /// # Panics
    /// If it is zero.
    #[must_use]
    pub const fn each_key(mut self, calls: u32) -> Self {
        self.rules.each_key = positive(calls);
        self
    }

    /// Sets the maximum number of calls that begin in a second for each key. They are spread evenly.
    ///
    /// # Panics
    /// If it is zero.
    #[must_use]
    pub const fn each_key_per_second(mut self, calls: u32) -> Self {
        self.rules.each_key_per_second = positive(calls);
        self
    }

    /// Sets the maximum number of calls at a time for all keys together. A free place goes to the key with the fewest running calls.
    ///
    /// # Panics
    /// If it is zero.
    #[must_use]
    pub const fn in_all(mut self, calls: u32) -> Self {
        self.rules.in_all = positive(calls);
        self
    }

    /// Sets how long a call can take at the service. Default 10 s.
    ///
    /// A call that crashes, times out or is cancelled counts for this long from its start. So the limit holds for all shorter calls.
    #[must_use]
    pub const fn longest_call(mut self, time: Duration) -> Self {
        self.rules.longest_call = time;
        self
    }
}

const fn positive(calls: u32) -> u32 {
    assert!(calls > 0, "a limit has to allow 1 call or more");
    calls
}
