//! Sends the messages of many queues. Bundles for the same thread of a host share one request.
//!
//! That is only a shortcut to owners that answer. A queue whose bundle meets any obstacle goes back to [its own task](ShardQueue::run), which finds
//! the owner and repeats the messages.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use synod_protocols::Outcome;
use synod_protocols::vec_map::VecMap;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::actor::ActorSystem;
use crate::cluster::Session;
use crate::error::{AskError, Cause};
use crate::services::entities::messages::delivery::{BundleAnswers, BundleRequest};
use crate::services::entities::pool::PoolName;
use crate::services::entities::routing::call_bundle::CallBundle;
use crate::services::entities::routing::locator::{RegionRef, ShardLocator};
use crate::services::entities::routing::packing::{put_bundle, take_bundle_answers};
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::shard_queue::{LINGER, Sending, ShardQueue};
use crate::services::entities::routing::shard_task::{IDLE_TIMEOUT, PROBE_INTERVAL};

/// Bytes of bundles after which further ones take the next request.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// While so many requests to a thread have no answer, bundles gather until one has, or for [`GATHER_MAX`].
const UNANSWERED_MAX: usize = 2;
const GATHER_MAX: Duration = Duration::from_millis(1);
/// Answers that are not among the first of their request cost another round trip, so only near hosts get shared requests.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(20);

/// A node has one for its callers to each pool, and one for the outboxes of each pool that it hosts.
pub(crate) struct SharedSender {
    system: ActorSystem,
    threads: Mutex<VecMap<HostThreadKey, Weak<HostThread>>>,
}

/// A pool, a host and the number of its thread.
type HostThreadKey = (PoolName, String, u32);

/// A queue, and the way to the owner of its shard.
pub(crate) struct RoutedQueue {
    pub(crate) queue: ShardQueue,
    placements: Arc<PlacementStore>,
    shard: u32,
    /// The name by which owners know this queue.
    name: u64,
    /// While the queue has no task: the thread of the owner, and the locator that found it.
    route: Mutex<Option<(Arc<HostThread>, Box<ShardLocator>)>>,
}

/// One thread of a host, as a destination.
struct HostThread {
    number: u32,
    state: Mutex<HostThreadState>,
    answered: Notify,
}

struct HostThreadState {
    /// The region that last named this thread.
    region: RegionRef,
    /// The link to its host. Empty for this node.
    link: Weak<Session>,
    /// The queues that wait for the next request. While there are some, a task is about to send it.
    ready: Vec<Weak<RoutedQueue>>,
    unanswered: usize,
    last_answer: Instant,
}

/// A request that is being answered.
struct SharedRequest {
    /// By position. Answered ones are taken out.
    bundles: Vec<Option<(Arc<RoutedQueue>, CallBundle)>>,
    /// The sender of the first bundle.
    sender: u64,
    until: Instant,
    /// Whether `until` is the end of [`PROBE_INTERVAL`], and not the deadline of a message.
    awaits_silence: bool,
}

impl RoutedQueue {
    pub(crate) fn new(
        queue: ShardQueue,
        name: u64,
        placements: Arc<PlacementStore>,
        shard: u32,
    ) -> Arc<Self> {
        Arc::new(Self { queue, placements, shard, name, route: Mutex::default() })
    }
}

impl SharedSender {
    pub(crate) fn new(system: &ActorSystem) -> Arc<Self> {
        Arc::new(Self { system: system.clone(), threads: Mutex::default() })
    }

    pub(crate) const fn system(&self) -> &ActorSystem {
        &self.system
    }

    /// Has the next bundle of a queue sent, with others if its owner is known.
    pub(crate) fn schedule(self: &Arc<Self>, routed: &Arc<RoutedQueue>, now: Instant) {
        let mut route = routed.route.lock();
        if let Some((thread, _)) = &*route {
            let mut state = thread.state.lock();
            if now < state.last_answer + IDLE_TIMEOUT {
                state.ready.push(Arc::downgrade(routed));
                let is_first = state.ready.len() == 1;
                drop(state);
                if is_first {
                    self.start_request(thread);
                }
                return;
            }
        }
        *route = None;
        drop(route);
        self.start_task(routed.clone(), None);
    }

    /// Gives a queue its own task. `cause` says why its last request failed.
    fn start_task(self: &Arc<Self>, routed: Arc<RoutedQueue>, cause: Option<Cause>) {
        let this = self.clone();
        self.system.core.run(routed.shard as usize, async move {
            let RoutedQueue { queue, placements, shard, name, route } = &*routed;
            let known = route.lock().take().map(|(_, locator)| locator);
            let mut locator = known.unwrap_or_else(|| {
                Box::new(ShardLocator::new(this.system.clone(), *shard, placements.clone()))
            });
            match cause {
                Some(Cause::LinkLost | Cause::Unreachable) => locator.try_next(None).await,
                Some(Cause::Timeout) => {
                    if let Some(host) = locator.other_host().await {
                        locator.try_next(Some(host)).await;
                    }
                }
                Some(_) | None => {}
            }
            let shares =
                |it: &ShardLocator| it.current().is_some_and(|(host, _)| is_near(&this.link_to(host)));
            let number = queue.run(&this.system, *name, &mut locator, shares).await;
            if let Some((number, (host, region))) = number.zip(locator.current()) {
                *route.lock() = Some((this.thread(&placements.pool, host, number, region), locator));
                this.go_on([routed]);
            }
        });
    }

    fn link_to(&self, host: &str) -> Weak<Session> {
        self.system.core.links.member(host).as_ref().map(Arc::downgrade).unwrap_or_default()
    }

    /// The thread that `region` has just named. Its requests go to that region from now on, because an earlier one may have ended.
    fn thread(&self, pool: &PoolName, host: &str, number: u32, region: &RegionRef) -> Arc<HostThread> {
        let (region, link, last_answer) = (region.clone(), self.link_to(host), Instant::now());
        let (mut threads, key) = (self.threads.lock(), (pool.clone(), host.to_owned(), number));
        if let Some(thread) = threads.get(&key).and_then(Weak::upgrade) {
            let mut state = thread.state.lock();
            (state.region, state.link, state.last_answer) = (region, link, last_answer);
            drop(state);
            return thread;
        }
        let state =
            Mutex::new(HostThreadState { region, link, ready: Vec::new(), unanswered: 0, last_answer });
        let thread = Arc::new(HostThread { number, state, answered: Notify::new() });
        threads.retain(|_, thread| thread.strong_count() > 0);
        threads.insert(key, Arc::downgrade(&thread));
        thread
    }

    /// The bundles of these queues are answered. Has their next ones sent.
    fn go_on(self: &Arc<Self>, queues: impl IntoIterator<Item = Arc<RoutedQueue>>) {
        let (mut lingering, now) = (Vec::new(), Instant::now());
        for routed in queues {
            match routed.queue.rest() {
                Sending::Shared => self.schedule(&routed, now),
                Sending::Lingering => lingering.push(routed),
                Sending::Idle | Sending::Task => {}
            }
        }
        if let Some(first) = lingering.first().map(|it| it.shard) {
            let this = self.clone();
            self.system.core.run(first as usize, async move {
                sleep(LINGER).await;
                lingering.retain(|routed| routed.queue.end_lingering());
                lingering.into_iter().for_each(|routed| this.schedule(&routed, Instant::now()));
            });
        }
    }

    fn start_request(self: &Arc<Self>, thread: &Arc<HostThread>) {
        let (this, thread) = (self.clone(), thread.clone());
        // For a host's own shards, this is the thread of their regions.
        self.system.core.run(thread.number as usize, async move { this.request(&thread).await });
    }

    /// Sends the bundles of the queues that are ready, and collects their answers.
    async fn request(self: &Arc<Self>, thread: &Arc<HostThread>) {
        let answered = thread.answered.notified();
        if thread.state.lock().unanswered >= UNANSWERED_MAX {
            let _ = timeout(GATHER_MAX, answered).await;
        }
        let Some((mut request, bundles)) = self.pack(thread) else { return };
        let region = {
            let mut state = thread.state.lock();
            state.unanswered += 1;
            state.region.clone()
        };
        let left = |until: Instant| until.saturating_duration_since(Instant::now());
        let mut reply = region.ask_for_thread(BundleRequest::Deliver { bundles }, left(request.until)).await;
        {
            let mut state = thread.state.lock();
            state.unanswered -= 1;
            state.last_answer = if reply.is_ok() { Instant::now() } else { state.last_answer };
        }
        thread.answered.notify_waiters();
        let error = loop {
            let BundleAnswers { answers, ticket } = match reply {
                Ok(answered) => answered,
                Err(error) => break error,
            };
            self.hand_out(&mut request, answers);
            let Some(ticket) = ticket.filter(|_| Instant::now() < request.until) else {
                break AskError::unknown(Cause::Cancelled);
            };
            let collect = BundleRequest::Collect { sender: request.sender, ticket };
            let collected = region.ask_for_thread(collect, left(request.until)).await;
            reply = collected.map_err(|error| AskError::unknown(error.cause));
        };
        // A short deadline of the caller says nothing about the host.
        let cause = Some(error.cause).filter(|cause| *cause != Cause::Timeout || request.awaits_silence);
        for (routed, bundle) in request.bundles.into_iter().flatten() {
            let back = if error.outcome == Outcome::Unknown { bundle.doubtful() } else { bundle.envelopes };
            routed.queue.put_back(back);
            self.start_task(routed, cause);
        }
    }

    /// Takes the next bundle of each queue that is ready. `None` if there is none.
    fn pack(self: &Arc<Self>, thread: &Arc<HostThread>) -> Option<(SharedRequest, Bytes)> {
        let (ready, link) = {
            let mut state = thread.state.lock();
            (std::mem::take(&mut state.ready), state.link.clone())
        };
        let (is_far, now) = (!is_near(&link), Instant::now());
        let (mut bundles, mut packed) = (Vec::with_capacity(ready.len()), BytesMut::new());
        let (mut sender, mut until) = (None, now);
        // Release 0.2.0 takes one bundle for each shard from a request. Only outboxes have several.
        let (may_repeat, mut seen) = (self.system.is_upgrade_finished(), BTreeSet::new());
        for routed in ready.iter().filter_map(Weak::upgrade) {
            let RoutedQueue { queue, shard, name, .. } = &*routed;
            let is_refused = !may_repeat && queue.is_durable() && !seen.insert(*shard);
            if packed.len() >= REQUEST_BYTES_MAX {
                self.schedule(&routed, now);
            } else if is_far || !queue.may_share() || is_refused {
                self.start_task(routed, None);
            } else {
                let mut bundle = queue.next(&self.system, now);
                let Some(latest) = bundle.until() else {
                    self.go_on([routed]);
                    continue;
                };
                (sender, until) = (sender.or(Some(*name)), until.max(latest));
                put_bundle(&mut packed, (*shard, *name, bundle.first), |calls| bundle.pack(calls));
                bundles.push(Some((routed, bundle)));
            }
        }
        let (awaits_silence, until) = (until > now + PROBE_INTERVAL, until.min(now + PROBE_INTERVAL));
        Some((SharedRequest { bundles, sender: sender?, until, awaits_silence }, packed.freeze()))
    }

    fn hand_out(self: &Arc<Self>, request: &mut SharedRequest, mut answers: Bytes) {
        let answered = std::iter::from_fn(|| take_bundle_answers(&mut answers));
        self.go_on(answered.filter_map(|(position, answers)| {
            let (routed, bundle) = request.bundles.get_mut(usize::from(position))?.take()?;
            let queue = &routed.queue;
            let back = queue.hand_out(&self.system, bundle.envelopes, answers);
            if back.is_empty() {
                return Some(routed);
            }
            queue.put_back(back);
            self.start_task(routed, None);
            None
        }));
    }
}

fn is_near(link: &Weak<Session>) -> bool {
    link.upgrade().is_none_or(|session| session.link().round_trip() <= ROUND_TRIP_MAX)
}
