//! The task of one queue: finds the shard's owner, and sends it one bundle after the other until each message is answered.

use std::time::Duration;

use bytes::BytesMut;
use synod_actors::actor::ActorSystem;
use tokio::time::{Instant, sleep};

use crate::messages::delivery::{Deliver, DeliverReply};
use crate::routing::call_bundle::CallBundle;
use crate::routing::locator::ShardLocator;
use crate::routing::sender_backlog::AnsweredBundle;
use crate::routing::shard_queue::ShardQueue;

/// How long a sender without messages keeps what it knows of an owner.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an owner may be silent before others are asked whether it still is one.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How long an owner may take for a bundle.
const BUNDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A shard without an owner for so long is not just in an election.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(5);

/// The thread of an owner that takes requests for several shards.
#[derive(Clone, Copy)]
pub(crate) struct OfferedThread {
    pub(super) number: u32,
    /// Whether it takes frames.
    pub(super) streams: bool,
}

/// How a bundle ended.
enum BundleResult {
    /// The owner has handled messages. With its thread if it has handled all, and takes requests for several shards.
    Handled(Option<OfferedThread>),
    /// No message was handled. The owner is elsewhere, there if it is known.
    Back(Option<String>),
}

impl ShardQueue {
    /// Sends what comes, until nothing has come for a while.
    ///
    /// If an owner answers quickly and `shares` agrees, this returns the owner's thread instead. The caller then sends the next bundle.
    pub(crate) async fn run(
        &self,
        system: &ActorSystem,
        sender: u64,
        locator: &mut ShardLocator,
        shares: impl Fn(&ShardLocator) -> bool,
    ) -> Option<OfferedThread> {
        self.begin_task();
        loop {
            let began = Instant::now();
            let bundle = self.next(system, began);
            let Some(until) = bundle.until() else {
                if self.wait_for_more(IDLE_TIMEOUT).await {
                    continue;
                }
                return None;
            };
            match self.send(system, sender, locator, bundle, until).await {
                BundleResult::Handled(thread) => {
                    locator.confirm();
                    *self.ownerless_since.lock() = None;
                    // A shared request ends after one interval, so a slower owner would get each bundle twice.
                    let is_quick = began.elapsed() < PROBE_INTERVAL / 2;
                    if thread.is_some() && is_quick && self.may_share() && shares(locator) {
                        return thread;
                    }
                    self.linger().await;
                }
                BundleResult::Back(host) => {
                    self.ownerless_since.lock().get_or_insert(began);
                    if self.is_durable() {
                        locator.note_miss(UNREACHABLE_AFTER);
                    }
                    locator.try_next(host).await;
                }
            }
        }
    }

    pub(crate) fn is_unreachable(&self) -> bool {
        self.ownerless_since.lock().is_some_and(|since| since.elapsed() >= UNREACHABLE_AFTER)
    }

    /// Sends a bundle to the owner and hands out the answers.
    async fn send(
        &self,
        system: &ActorSystem,
        sender: u64,
        locator: &mut ShardLocator,
        mut bundle: CallBundle,
        until: Instant,
    ) -> BundleResult {
        let Some(region) = locator.region().await else {
            locator.expect_link();
            self.put_back(bundle.envelopes);
            return BundleResult::Back(None);
        };
        let mut calls = BytesMut::new();
        bundle.pack(&mut calls);
        let (first, resting) = (bundle.first, bundle.retrying.take());
        let began = Instant::now();
        let limit = until.saturating_duration_since(began).min(BUNDLE_TIMEOUT);
        let asking = region.deliver(Deliver { sender, first, calls: calls.freeze(), resting }, limit);
        let probing = async {
            loop {
                sleep(PROBE_INTERVAL).await;
                if let Some(host) = locator.other_host().await {
                    return host;
                }
            }
        };
        let delivered = tokio::select! {
            biased;
            delivered = asking => delivered,
            host = probing => {
                self.put_back(bundle.doubtful());
                return BundleResult::Back(Some(host));
            }
        };
        let open_asks = self.load.as_ref().map_or(0, |load| load.open_asks());
        let (sent, envelopes) = (bundle.envelopes.len(), bundle.envelopes);
        let mut contended = None;
        let (back, host, thread) = match delivered {
            Ok(DeliverReply::Here { answers, thread, streams }) => {
                locator.note_owner();
                let thread = thread.map(|number| OfferedThread { number, streams });
                contended = self.decided_under_contention(&envelopes, answers.clone());
                (self.hand_out(system, envelopes, answers), None, thread)
            }
            Ok(DeliverReply::Elsewhere { host }) => (envelopes, host, None),
            Err(error) => (self.fail_all(system, envelopes, error), None, None),
        };
        let handled = sent - back.len();
        let is_cut = back.iter().any(|queued| queued.was_cut);
        self.put_back(back);
        if contended.is_some() {
            self.state.lock().release_deferred_to_front();
        }
        let capacity = contended.or(is_cut.then_some(handled));
        if capacity.is_some() || (handled > 0 && self.is_still_overloaded()) {
            let bundle = AnsweredBundle { shard: locator.shard(), sent: began, capacity, open_asks };
            self.manage_backlog(system, &bundle);
        } else if handled > 0 {
            self.end_backlog();
        } else {
            return BundleResult::Back(host);
        }
        self.note_progress(system);
        // An owner that took some and not all has much to do.
        BundleResult::Handled(thread.filter(|_| handled == sent))
    }
}
