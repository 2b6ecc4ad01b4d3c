//! The times of one entry: when it is refreshed, when it expires, and how long it may be served stale (RFC 5861).

use std::time::Duration;

use synod_protocols::Timestamp;
use synod_protocols::prng::Prng;

use crate::cache::options::LocalCacheOptions;

/// The times of an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lifespan {
    /// When a read starts a refresh. Not after `expires`.
    refresh: Timestamp,
    /// The end of its time to live.
    expires: Timestamp,
    /// When it expires unless it is read before. An idle entry is not served stale.
    idle: Timestamp,
}

/// Whether a value should be loaded again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    Fresh,
    /// Due for a refresh, and not expired.
    Due,
    /// Expired.
    Stale,
}

impl Lifespan {
    pub(crate) const ENDLESS: Self =
        Self { refresh: Timestamp::NEVER, expires: Timestamp::NEVER, idle: Timestamp::NEVER };

    /// For an entry that is stored now.
    pub(crate) fn new<K, V>(
        options: &LocalCacheOptions<K, V>,
        time_to_live: Option<Duration>,
        now: Timestamp,
        rng: &mut Prng,
    ) -> Self {
        let share = options.jitter * rng.unit();
        let shortened = |span: Duration| span.saturating_sub(span.mul_f64(share));
        let end = |span: Option<Duration>| span.map_or(Timestamp::NEVER, |span| now.after(span));
        let expires = end(time_to_live.map(shortened));
        let refresh = end(options.refresh_after.map(shortened)).min(expires);
        Self { refresh, expires, idle: end(options.time_to_idle) }
    }

    /// Before this time the entry is fresh, and a read changes none of its times.
    #[inline]
    pub(crate) fn checked_from(self) -> Timestamp {
        if self.idle == Timestamp::NEVER { self.refresh } else { Timestamp::default() }
    }

    /// When the entry is of no more use to a reader that accepts values up to `grace` after their expiry.
    pub(crate) fn end(self, grace: Duration) -> Timestamp {
        self.expires.after(grace).min(self.idle)
    }

    /// `None` from the [end](Self::end) on.
    pub(crate) fn freshness(self, now: Timestamp, grace: Duration) -> Option<Freshness> {
        if now >= self.end(grace) {
            None
        } else if now >= self.expires {
            Some(Freshness::Stale)
        } else if now >= self.refresh {
            Some(Freshness::Due)
        } else {
            Some(Freshness::Fresh)
        }
    }

    pub(crate) fn postpone_idle(&mut self, until: Timestamp) {
        self.idle = self.idle.max(until);
    }
}
