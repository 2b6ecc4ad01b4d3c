//! Sends the messages of many queues. Bundles for the same thread of a host share one request.
//! If the host takes [frames](super::stream_order), a queue does not wait for the answers to its earlier bundles.
//!
//! That is only a shortcut to owners that answer. A queue whose bundle meets any obstacle goes back to [its own task](ShardQueue::run), which finds
//! the owner and repeats the messages.

use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::env::{Start, spawn_boxed};
use synod_actors::links::Session;
use synod_protocols::Outcome;
use synod_protocols::vec_map::VecMap;
use synod_wire::error::{AskError, Cause};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use crate::messages::delivery::{BundleAnswers, BundleRequest};
use crate::naming::pool::PoolName;
use crate::routing::call_bundle::CallBundle;
use crate::routing::locator::{RegionRef, ShardLocator};
use crate::routing::packing::{put_bundle, take_bundle_answers, take_call_answer};
use crate::routing::placement_store::PlacementStore;
use crate::routing::shard_queue::{LINGER, Sending, ShardQueue};
use crate::routing::shard_task::{IDLE_TIMEOUT, OfferedThread, PROBE_INTERVAL};

/// Bytes of bundles after which further ones take the next request.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// While so many requests to a thread have no answer, bundles gather until one has, or for [`GATHER_MAX`].
const UNANSWERED_MAX: usize = 2;
/// The same for frames. Between the two limits, they gather only for one turn of their thread.
const UNANSWERED_STREAMED_MAX: usize = 64;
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
    host: String,
    /// Its number. For the shards of this node, that is the thread of their regions.
    place: usize,
    is_remote: bool,
    state: Mutex<HostThreadState>,
    answered: Notify,
}

struct HostThreadState {
    /// The region that takes the requests.
    region: RegionRef,
    streams: bool,
    /// Whether a request has failed since `region` was set.
    has_failed: bool,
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
    /// In their place, if the host takes frames.
    frames: Vec<SentFrame>,
    /// The sender of the first bundle.
    sender: u64,
    until: Instant,
    /// Whether `until` is the end of [`PROBE_INTERVAL`], and not the deadline of a message.
    awaits_silence: bool,
}

/// Calls in the window of a queue.
struct SentFrame {
    routed: Arc<RoutedQueue>,
    sequences: Range<u64>,
    has_new_answers: bool,
}

/// Calls are still unanswered only if the node's tasks end. Their callers must not wait for their deadlines.
impl Drop for SentFrame {
    fn drop(&mut self) {
        self.routed.queue.cancel_frame(self.sequences.clone());
    }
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

    /// Gives a queue its own task, once its frames are answered. `cause` says why its last request failed.
    fn start_task(self: &Arc<Self>, routed: Arc<RoutedQueue>, cause: Option<Cause>) {
        if !routed.queue.end_stream() {
            return;
        }
        let this = self.clone();
        self.system.core.run(routed.shard as usize, async move {
            let RoutedQueue { queue, placements, shard, name, route } = &*routed;
            let known = route.lock().take().map(|(_, locator)| locator);
            let mut locator = known.unwrap_or_else(|| {
                Box::new(ShardLocator::new(this.system.clone(), *shard, placements.clone()))
            });
            match queue.rewind(&this.system).or(cause) {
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
            let offered = queue.run(&this.system, *name, &mut locator, shares).await;
            if let Some((offered, (host, region))) = offered.zip(locator.current()) {
                *route.lock() = Some((this.thread(&placements.pool, host, offered, region), locator));
                this.go_on([routed]);
            }
        });
    }

    fn link_to(&self, host: &str) -> Weak<Session> {
        self.system.core.links.member(host).as_ref().map(Arc::downgrade).unwrap_or_default()
    }

    /// The thread that `region` has just named. If it is idle or has failed, its requests go to that region, because an earlier one may have ended.
    fn thread(
        &self,
        pool: &PoolName,
        host: &str,
        offered: OfferedThread,
        region: &RegionRef,
    ) -> Arc<HostThread> {
        let OfferedThread { number, streams } = offered;
        let (region, link, last_answer) = (region.clone(), self.link_to(host), Instant::now());
        let (mut threads, key) = (self.threads.lock(), (pool.clone(), host.to_owned(), number));
        if let Some(thread) = threads.get(&key).and_then(Weak::upgrade) {
            let mut state = thread.state.lock();
            // Frames to another region could overtake those under way, and would be refused.
            if !streams || state.has_failed || state.unanswered == 0 {
                (state.region, state.streams, state.has_failed) = (region, streams, false);
            }
            (state.link, state.last_answer) = (link, last_answer);
            drop(state);
            return thread;
        }
        let (ready, has_failed) = (Vec::new(), false);
        let state = HostThreadState { region, streams, has_failed, link, ready, unanswered: 0, last_answer };
        let (place, is_remote) = (number as usize, host != self.system.name().as_str());
        let (host, state) = (host.to_owned(), Mutex::new(state));
        let thread = Arc::new(HostThread { host, place, is_remote, state, answered: Notify::new() });
        threads.retain(|_, thread| thread.strong_count() > 0);
        threads.insert(key, Arc::downgrade(&thread));
        thread
    }

    /// The bundles of these queues are answered or in their windows. Has their next ones sent.
    fn go_on(self: &Arc<Self>, queues: impl IntoIterator<Item = Arc<RoutedQueue>>) {
        let (mut lingering, now) = (Vec::new(), Instant::now());
        for routed in queues {
            match routed.queue.rest() {
                Sending::Shared => self.schedule(&routed, now),
                Sending::Lingering => lingering.push(routed),
                Sending::Idle | Sending::Task | Sending::Streaming => {}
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

    /// A request to another node runs on the thread of the links, if that takes tasks. Its calls then pass through no third thread.
    ///
    /// All requests to one thread of a host run in the same place, because their frames would otherwise overtake each other.
    fn start_request(self: &Arc<Self>, thread: &Arc<HostThread>) {
        let (this, requested) = (self.clone(), thread.clone());
        let start: Start = Box::new(move || drop(spawn_boxed(async move { this.request(&requested).await })));
        let spawner = &self.system.env().spawner;
        if let Err(start) = if thread.is_remote { spawner.start_by_links(start) } else { Err(start) } {
            spawner.start_at(thread.place, start);
        }
    }

    /// Sends the bundles of the queues that are ready, and collects their answers.
    async fn request(self: &Arc<Self>, thread: &Arc<HostThread>) {
        let answered = thread.answered.notified();
        let (unanswered, most) = {
            let state = thread.state.lock();
            (state.unanswered, if state.streams { UNANSWERED_STREAMED_MAX } else { UNANSWERED_MAX })
        };
        if unanswered >= most {
            let _ = timeout(GATHER_MAX, answered).await;
        } else if unanswered >= UNANSWERED_MAX {
            yield_now().await;
        }
        let Some((mut request, message)) = self.pack(thread) else { return };
        let region = {
            let mut state = thread.state.lock();
            state.unanswered += 1;
            state.region.clone()
        };
        let sent = Instant::now();
        let left = |until: Instant| until.saturating_duration_since(Instant::now());
        let mut reply = region.ask_for_thread(message, left(request.until)).await;
        {
            let mut state = thread.state.lock();
            state.unanswered -= 1;
            state.has_failed |= reply.is_err();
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
        let waited = sent.elapsed();
        for frame in &mut request.frames {
            frame.has_new_answers =
                frame.routed.queue.fail_frame(frame.sequences.clone(), error.outcome, cause, waited);
        }
        self.finish_calls(&mut request.frames);
        for (routed, bundle) in request.bundles.into_iter().flatten() {
            let back = if error.outcome == Outcome::Unknown { bundle.doubtful() } else { bundle.envelopes };
            routed.queue.put_back(back);
            self.start_task(routed, cause);
        }
    }

    /// Takes the next bundle of each queue that is ready. `None` if there is none.
    fn pack(self: &Arc<Self>, thread: &Arc<HostThread>) -> Option<(SharedRequest, BundleRequest)> {
        let (ready, link, streams) = {
            let mut state = thread.state.lock();
            (std::mem::take(&mut state.ready), state.link.clone(), state.streams)
        };
        let now = Instant::now();
        let (mut bundles, mut frames, mut packed) = (Vec::new(), Vec::new(), BytesMut::new());
        let (mut sender, mut until) = (None, now);
        let first = ready.iter().find_map(Weak::upgrade)?;
        let is_avoided = !is_near(&link) || first.placements.is_silent(&thread.host);
        for routed in ready.iter().filter_map(Weak::upgrade) {
            let RoutedQueue { queue, shard, name, .. } = &*routed;
            if packed.len() >= REQUEST_BYTES_MAX {
                self.schedule(&routed, now);
            } else if is_avoided || !queue.may_share() || (!streams && queue.has_frames()) {
                self.start_task(routed, None);
            } else {
                let mut bundle = queue.next(&self.system, now);
                let Some(latest) = bundle.until() else {
                    self.go_on([routed]);
                    continue;
                };
                (sender, until) = (sender.or(Some(*name)), until.max(latest));
                if streams {
                    let sequences = queue.put_frame(&mut packed, *shard, *name, bundle);
                    frames.push(SentFrame { routed: routed.clone(), sequences, has_new_answers: false });
                    self.go_on([routed]);
                    continue;
                }
                put_bundle(&mut packed, (*shard, *name, bundle.first), |calls| bundle.pack(calls));
                bundles.push(Some((routed, bundle)));
            }
        }
        let (awaits_silence, until) = (until > now + PROBE_INTERVAL, until.min(now + PROBE_INTERVAL));
        let message = if streams {
            BundleRequest::Stream { frames: packed.freeze() }
        } else {
            BundleRequest::Deliver { bundles: packed.freeze() }
        };
        Some((SharedRequest { bundles, frames, sender: sender?, until, awaits_silence }, message))
    }

    fn hand_out(self: &Arc<Self>, request: &mut SharedRequest, mut answers: Bytes) {
        if !request.frames.is_empty() {
            return self.answer_calls(&mut request.frames, answers);
        }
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

    fn answer_calls(self: &Arc<Self>, frames: &mut [SentFrame], mut answers: Bytes) {
        while let Some((position, place, answer)) = take_call_answer(&mut answers) {
            if let Some(frame) = frames.get_mut(usize::from(position))
                && let Some(sequence) = frame.sequences.clone().nth(usize::from(place))
            {
                frame.has_new_answers |= frame.routed.queue.answer_call(sequence, &answer);
            }
        }
        self.finish_calls(frames);
    }

    fn finish_calls(self: &Arc<Self>, frames: &mut [SentFrame]) {
        self.go_on(frames.iter_mut().filter_map(|frame| {
            let queue = &frame.routed.queue;
            if !std::mem::take(&mut frame.has_new_answers) || !queue.finish_calls(&self.system) {
                return None;
            }
            if queue.needs_rewind() {
                self.start_task(frame.routed.clone(), None);
                return None;
            }
            Some(frame.routed.clone())
        }));
    }
}

fn is_near(link: &Weak<Session>) -> bool {
    link.upgrade().is_none_or(|session| session.link().round_trip() <= ROUND_TRIP_MAX)
}
