//! [`NodeLease`]: a lease of this node in the cluster's first map, and until when the node may rely on it.
//!
//! Not its keep-alives, which the leaseholder sends.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::env::Clock;
use synod_protocols::Timestamp;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::kv::LeaseId;

/// How often the clock is compared with the lease's end. Timers stand still while the machine is suspended, and the clock does not.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A lease and its end by this node's clock.
pub(crate) struct NodeLease {
    id: LeaseId,
    /// The time after which the map ends it.
    time: Duration,
    clock: Arc<dyn Clock>,
    /// The node relies on it before this moment only.
    end: watch::Sender<Timestamp>,
}

impl NodeLease {
    /// A lease that was granted for `time`. The request was sent at `sent`.
    pub(crate) fn new(id: LeaseId, time: Duration, clock: Arc<dyn Clock>, sent: Timestamp) -> Self {
        let end = watch::Sender::new(sent.after(reliable(time)));
        Self { id, time, clock, end }
    }

    pub(crate) const fn id(&self) -> LeaseId {
        self.id
    }

    /// For how long the node may still rely on it.
    pub(crate) fn left(&self) -> Duration {
        self.end.borrow().since(self.clock.now())
    }

    /// Whether the node may rely on it.
    pub(crate) fn holds(&self) -> bool {
        !self.left().is_zero()
    }

    /// The map accepted a keep-alive that was sent at `sent`. A lease that has ended for this node stays so.
    pub(crate) fn prolong(&self, sent: Timestamp) {
        let until = sent.after(reliable(self.time));
        self.end.send_if_modified(|end| {
            let prolonged = self.clock.now() < *end && *end < until;
            if prolonged {
                *end = until;
            }
            prolonged
        });
    }

    /// The node no longer relies on it.
    pub(crate) fn end(&self) {
        self.end.send_replace(Timestamp::default());
    }

    /// How long ago its time ran out. Zero while it holds, and after [`NodeLease::end`].
    pub(crate) fn overdue(&self) -> Duration {
        let end = *self.end.borrow();
        if end == Timestamp::default() { Duration::ZERO } else { self.clock.now().since(end) }
    }

    /// Completes when the lease has ended. Wakes those who wait in [`NodeLease::ended`] if their timers are late.
    pub(crate) async fn follow_clock(&self) {
        while self.holds() {
            sleep(CLOCK_POLL_INTERVAL).await;
        }
        self.end.send_modify(|_| {});
    }

    /// Completes when the node may no longer rely on it.
    pub(crate) async fn ended(&self) {
        let mut end = self.end.subscribe();
        while self.holds() {
            tokio::select! {
                // The sender lives as long as `self`.
                _ = end.changed() => {}
                () = sleep(self.clock.timer_delay(self.left())) => {}
            }
        }
    }
}

/// The part of a lease's time on which a node relies. The rest is for clocks that differ, and for ending what the node owned.
fn reliable(time: Duration) -> Duration {
    time.saturating_mul(4) / 5
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A clock that stands still until it is set, in seconds.
    #[derive(Default)]
    struct Hand(AtomicU64);

    impl Hand {
        fn set(&self, seconds: u64) {
            self.0.store(at(seconds).0, Ordering::Relaxed);
        }
    }

    impl Clock for Hand {
        fn now(&self) -> Timestamp {
            Timestamp(self.0.load(Ordering::Relaxed))
        }

        fn wall(&self) -> Duration {
            Duration::ZERO
        }
    }

    fn at(seconds: u64) -> Timestamp {
        Timestamp::default().after(Duration::from_secs(seconds))
    }

    #[test]
    fn a_node_relies_on_four_fifths_of_the_time_since_it_sent_the_last_accepted_keep_alive() {
        let clock = Arc::new(Hand::default());
        let lease = NodeLease::new(LeaseId(1), Duration::from_secs(10), clock.clone(), at(0));
        let holds = |seconds| {
            clock.set(seconds);
            lease.holds()
        };
        assert!(holds(7));
        lease.prolong(at(3));
        assert!(holds(10) && !holds(11));
        lease.prolong(at(10));
        assert!(!holds(11), "what was lost stays so");
    }

    #[tokio::test(start_paused = true)]
    async fn owners_learn_of_the_end_after_a_suspend_without_waiting_for_their_timers() {
        let clock = Arc::new(Hand::default());
        let lease = NodeLease::new(LeaseId(1), Duration::from_secs(10), clock.clone(), at(0));
        let waiting = async { tokio::join!(lease.ended(), lease.follow_clock(), async { clock.set(60) }) };
        assert!(tokio::time::timeout(2 * CLOCK_POLL_INTERVAL, waiting).await.is_ok());
        assert_eq!(lease.overdue(), Duration::from_secs(52));
    }
}
