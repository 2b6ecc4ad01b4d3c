//! Exponential backoff with jitter from a seed.

use std::time::Duration;

use synod_protocols::prng::Prng;

/// The wait before the next attempt or restart. It doubles each time up to a maximum, and jitter shortens it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The first wait. With zero, an actor is started again at once.
    pub first: Duration,
    /// The longest wait.
    pub most: Duration,
    /// The random part of each wait, in hundredths, so that actors that failed together do not restart together.
    pub jitter: u8,
    /// After an actor has run for this long, its next wait is the first again.
    pub calm: Duration,
}

/// The progress of one loop through a [`Backoff`].
pub struct Pauses {
    backoff: Backoff,
    taken: u32,
    rng: Prng,
}

impl Backoff {
    /// At once.
    pub const NONE: Self =
        Self { first: Duration::ZERO, most: Duration::ZERO, jitter: 0, calm: Duration::ZERO };

    /// From `first` to `most`, a fifth of it drawn; after `most` without an end it begins from `first`.
    #[must_use]
    pub const fn between(first: Duration, most: Duration) -> Self {
        Self { first, most, jitter: 20, calm: most }
    }

    /// With so many hundredths of each wait drawn; a hundred at most.
    #[must_use]
    pub const fn jitter(self, hundredths: u8) -> Self {
        Self { jitter: if hundredths > 100 { 100 } else { hundredths }, ..self }
    }

    /// Beginning from the first wait after so long without an end.
    #[must_use]
    pub const fn calm(self, calm: Duration) -> Self {
        Self { calm, ..self }
    }

    /// The wait after `before` others in a row, without jitter.
    pub(crate) fn whole(&self, before: u32) -> Duration {
        self.first.saturating_mul(1 << before.min(30)).min(self.most.max(self.first))
    }

    /// The wait after `before` others in a row.
    #[doc(hidden)]
    pub fn wait(&self, before: u32, rng: &mut Prng) -> Duration {
        let whole = self.whole(before);
        let drawn = whole.mul_f64(f64::from(self.jitter.min(100)) / 100.0);
        if whole.is_zero() { whole } else { rng.duration(whole.saturating_sub(drawn), whole) }
    }

    /// The waits of one loop. Equal seeds give equal waits.
    #[doc(hidden)]
    #[must_use]
    pub const fn pauses(self, seed: u64) -> Pauses {
        Pauses { backoff: self, taken: 0, rng: Prng::new(seed) }
    }
}

impl Pauses {
    /// The next pause. The one after it is longer.
    pub fn take(&mut self) -> Duration {
        let pause = self.peek();
        self.taken = self.taken.saturating_add(1);
        pause
    }

    /// A pause that does not make the next one longer.
    pub fn peek(&mut self) -> Duration {
        self.backoff.wait(self.taken, &mut self.rng)
    }

    /// Begins with the first pause again.
    pub fn reset(&mut self) {
        self.taken = 0;
    }

    /// Whether no pause was taken since the start or the last reset.
    pub const fn is_reset(&self) -> bool {
        self.taken == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn pauses_double_until_a_reset_and_follow_from_the_seed() {
        let backoff = Backoff::between(seconds(1), seconds(5));
        let five = |pauses: &mut Pauses| [(); 5].map(|()| pauses.take());
        let mut exact = backoff.jitter(0).pauses(1);
        assert_eq!(five(&mut exact), [1, 2, 4, 5, 5].map(seconds));
        exact.reset();
        assert_eq!((exact.peek(), exact.is_reset()), (seconds(1), true));
        assert_eq!(five(&mut backoff.pauses(1)), five(&mut backoff.pauses(1)));
        assert_ne!(five(&mut backoff.pauses(1)), five(&mut backoff.pauses(2)));
    }

    #[test]
    fn the_drawn_part_is_within_its_bounds_and_differs() {
        let backoff = Backoff::between(seconds(10), seconds(10)).jitter(40);
        let mut chance = Prng::new(7);
        let waits: Vec<Duration> = (0..1_000).map(|_| backoff.wait(0, &mut chance)).collect();
        assert!(waits.iter().all(|wait| (seconds(6)..=seconds(10)).contains(wait)));
        assert!(waits.iter().any(|wait| *wait < Duration::from_millis(6_200)));
        assert!(waits.iter().any(|wait| *wait > Duration::from_millis(9_800)));
        let longest = Backoff::between(seconds(1), Duration::MAX).jitter(100);
        assert!(longest.wait(u32::MAX, &mut chance) <= seconds(1 << 30));
    }
}
