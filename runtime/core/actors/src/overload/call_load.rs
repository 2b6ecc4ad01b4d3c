//! The first calls of HTTP requests that one node has open at one part of the cluster, and the rule that refuses their excess.
//!
//! It is the rule of shards. The part is overloaded while its calls wait long and their number grows. A first call is then refused
//! once it has waited for [`OverloadDetector::WAIT_OVERLOADED`]. Each part applies this where its calls wait.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use parking_lot::Mutex;
use synod_protocols::vec_map::VecMap;
use synod_wire::error::{AskError, Cause};
use tokio::time::{Instant, timeout};

use crate::overload::detector::OverloadDetector;
use crate::overload::load_judge::{LoadJudge, QueueSample};
use crate::overload::request_mark::FirstCall;

/// A backlog is over if no call has waited long for this time.
const BACKLOG_LIFETIME: Duration = Duration::from_secs(3);
/// In the encoded [`CallWait`], the bit above the milliseconds.
const OVERLOADED_BIT: u64 = 1 << 32;

/// The load of one node on one part.
pub struct CallLoad {
    /// For the log.
    part: &'static str,
    open_calls: AtomicUsize,
    /// Spares quick calls the lock.
    has_backlog: AtomicBool,
    backlog: Mutex<Option<CallBacklog>>,
}

/// The loads on actors, by interface. The actors of a pool are judged together.
#[derive(Default)]
pub(crate) struct InterfaceLoads(Mutex<VecMap<&'static str, Arc<CallLoad>>>);

/// A first call, from its start until it is dropped.
pub struct OpenCall {
    load: Arc<CallLoad>,
    pub(crate) call: FirstCall,
    since: Instant,
    has_failed: AtomicBool,
}

/// The state of a call that may be refused. It travels with an ask to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CallWait {
    pub(crate) waited: Duration,
    pub(crate) is_overloaded: bool,
}

struct CallBacklog {
    judge: LoadJudge,
    last_long_wait: Instant,
    /// When this node last refused a call as part of the excess.
    last_refusal: Option<Instant>,
    is_logged: bool,
}

impl CallLoad {
    /// Maximum wait of a first call that has no deadline, also without an overload.
    pub(crate) const WAIT_MAX: Duration = Duration::from_secs(5);

    pub fn new(part: &'static str) -> Arc<Self> {
        Arc::new(Self { part, open_calls: 0.into(), has_backlog: false.into(), backlog: Mutex::default() })
    }

    pub fn open(self: &Arc<Self>, call: FirstCall) -> OpenCall {
        self.open_calls.fetch_add(1, Relaxed);
        OpenCall { load: self.clone(), call, since: Instant::now(), has_failed: false.into() }
    }

    /// Waits for `room`. `None` if the call is refused, which only a first call can be.
    pub async fn wait<T>(
        self: &Arc<Self>,
        call: Option<FirstCall>,
        room: impl Future<Output = T>,
    ) -> Option<T> {
        OpenCall::wait(call.map(|call| self.open(call)).as_ref(), Self::WAIT_MAX, room).await
    }

    /// Whether this node has refused some of the excess within the last window.
    pub fn is_shedding(&self) -> bool {
        let is_recent = |refusal: Instant| refusal.elapsed() < OverloadDetector::WINDOW;
        self.has_backlog.load(Relaxed)
            && self.backlog.lock().as_ref().and_then(|it| it.last_refusal).is_some_and(is_recent)
    }

    /// Another node refuses calls to the same part. The calls of this node then wait long without growing, so it cannot see the overload.
    pub fn note_shedding_elsewhere(&self) {
        if let Some(backlog) = &mut *self.backlog.lock() {
            backlog.judge.note_known_overload();
        }
    }

    fn is_overloaded(&self) -> bool {
        self.has_backlog.load(Relaxed)
            && self
                .advance(&mut self.backlog.lock(), Instant::now())
                .is_some_and(|it| it.judge.is_overloaded())
    }

    fn note(&self, sample: QueueSample, call: &FirstCall) {
        let is_long = sample.longest_wait >= OverloadDetector::WAIT_OVERLOADED;
        if !is_long && !self.has_backlog.load(Relaxed) {
            return;
        }
        let now = Instant::now();
        let mut known = self.backlog.lock();
        self.advance(&mut known, now);
        if is_long {
            let begin = || CallBacklog {
                judge: LoadJudge::default(),
                last_long_wait: now,
                last_refusal: None,
                is_logged: false,
            };
            known.get_or_insert_with(begin).last_long_wait = now;
            self.has_backlog.store(true, Relaxed);
        }
        let Some(backlog) = &mut *known else { return };
        if sample.longest_wait >= OverloadDetector::WAIT_TOLERATED && call.request().has_met_overload() {
            backlog.judge.note_known_overload();
        }
        backlog.judge.note(QueueSample { open_calls: self.open_calls.load(Relaxed), ..sample }, now);
        if sample.refused == 0 || !backlog.judge.is_overloaded() {
            return;
        }
        backlog.last_refusal = Some(now);
        if !backlog.is_logged {
            backlog.is_logged = true;
            tracing::warn!(part = self.part, "overloaded: refusing the first calls of some requests");
        }
    }

    /// Judges the window if it has ended, and forgets a backlog that is over.
    fn advance<'a>(&self, known: &'a mut Option<CallBacklog>, now: Instant) -> Option<&'a CallBacklog> {
        if known.take_if(|it| now >= it.last_long_wait + BACKLOG_LIFETIME).is_some() {
            self.has_backlog.store(false, Relaxed);
        }
        let backlog = known.as_mut()?;
        backlog.judge.advance(now);
        Some(backlog)
    }
}

impl InterfaceLoads {
    pub(crate) fn open(&self, interface: &'static str, call: FirstCall) -> OpenCall {
        self.0.lock().entry(interface, || CallLoad::new(interface)).open(call)
    }
}

impl OpenCall {
    /// Waits for `room`. `None` if the call is refused, because it is part of the excess or has waited for `limit`.
    pub(crate) async fn wait<T>(
        call: Option<&Self>,
        limit: Duration,
        room: impl Future<Output = T>,
    ) -> Option<T> {
        let mut room = pin!(room);
        let Some(call) = call else { return Some(room.await) };
        loop {
            match timeout(OverloadDetector::WAIT_OVERLOADED, room.as_mut()).await {
                Ok(room) => return Some(room),
                Err(_) if call.shed(limit) => return None,
                Err(_) => {}
            }
        }
    }

    /// Call it while the call waits. Returns whether it is refused now, because it is part of the excess or has waited for `limit`.
    pub fn shed(&self, limit: Duration) -> bool {
        self.load
            .note(QueueSample { longest_wait: self.since.elapsed(), ..QueueSample::default() }, &self.call);
        let is_refused = self.refusable_wait().is_some_and(|it| it.is_excess() || it.waited >= limit);
        if is_refused {
            self.note_failure();
            self.call.request().note_refusal();
        }
        is_refused
    }

    /// `None` once the request has made a further call.
    pub(crate) fn refusable_wait(&self) -> Option<CallWait> {
        let wait = || CallWait { waited: self.since.elapsed(), is_overloaded: self.load.is_overloaded() };
        self.call.is_refusable().then(wait)
    }

    /// The call has failed for lack of time or room. The end of a short deadline is no sign of overload.
    pub fn note_failure(&self) {
        if self.since.elapsed() >= OverloadDetector::WAIT_OVERLOADED {
            self.has_failed.store(true, Relaxed);
        }
    }

    /// An ask has failed, for any cause. A failure at its `deadline` is no refusal, because the actor may be stuck.
    pub(crate) fn note_error(&self, error: AskError, deadline: Option<Duration>) {
        if !matches!(error.cause, Cause::Timeout | Cause::MailboxFull) {
            return;
        }
        self.note_failure();
        let is_early = deadline.is_none_or(|it| self.since.elapsed() < it - it / 10);
        if is_early && error == AskError::not_executed(Cause::MailboxFull) {
            self.call.request().note_refusal();
        }
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        let refused = u64::from(*self.has_failed.get_mut());
        let longest_wait = self.since.elapsed();
        self.load
            .note(QueueSample { longest_wait, open_calls: 0, handled: 1 - refused, refused }, &self.call);
        self.load.open_calls.fetch_sub(1, Relaxed);
    }
}

impl CallWait {
    pub(crate) fn is_excess(self) -> bool {
        self.is_overloaded && self.waited >= OverloadDetector::WAIT_OVERLOADED
    }

    pub(crate) fn encode(self) -> u64 {
        let millis = u32::try_from(self.waited.as_millis()).unwrap_or(u32::MAX);
        u64::from(millis) | if self.is_overloaded { OVERLOADED_BIT } else { 0 }
    }

    pub(crate) fn decode(bits: u64) -> Self {
        Self {
            waited: Duration::from_millis(u64::from(bits as u32)),
            is_overloaded: bits & OVERLOADED_BIT != 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;
    use crate::overload::request_mark::RequestMark;

    const SERVICE_TIME: Duration = Duration::from_millis(50);

    /// A part that serves one call at a time.
    struct SerialPart(Arc<CallLoad>, tokio::sync::Mutex<()>);

    impl SerialPart {
        fn new() -> Self {
            Self(CallLoad::new("test"), tokio::sync::Mutex::default())
        }

        /// A request whose call follows `earlier_calls` others. Returns its time if it is served.
        async fn request(&self, earlier_calls: usize) -> Option<Duration> {
            let start = Instant::now();
            let handler = Box::pin(async {
                RequestMark::current()?.allow_refusal();
                (0..=earlier_calls).for_each(|_| drop(RequestMark::count_call()));
                let _turn = self.0.wait(FirstCall::before_effect(), self.1.lock()).await?;
                sleep(SERVICE_TIME).await;
                Some(start.elapsed())
            });
            let (time, mark) = RequestMark::around(handler).await;
            assert_eq!(mark.is_refused(), time.is_none());
            time
        }

        /// Sends requests at a fixed rate for 15 seconds. Returns the times of those from the last 5.
        async fn offer(&self, per_second: u32, earlier_calls: usize) -> Vec<Option<Duration>> {
            let request = async |number: u32| {
                sleep(Duration::from_secs(1) * number / per_second).await;
                self.request(earlier_calls).await
            };
            join_all((0..15 * per_second).map(request)).await.split_off(10 * per_second as usize)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_growing_wait_costs_only_the_excess() {
        for per_second in [26, 60, 200] {
            let times: Vec<_> = SerialPart::new().offer(per_second, 0).await.into_iter().flatten().collect();
            assert!(times.len() >= 95, "{} of 100 at {per_second} a second", times.len());
            assert!(times.iter().all(|time| *time < OverloadDetector::WAIT_TOLERATED), "{times:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_call_of_a_request_is_never_refused() {
        assert!(SerialPart::new().offer(60, 1).await.iter().all(Option::is_some));
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_steady_wait_is_served_also_after_an_overload() {
        let part = SerialPart::new();
        assert!(part.offer(60, 0).await.contains(&None));
        sleep(BACKLOG_LIFETIME).await;
        let client = async |_| {
            for _ in 0..5 {
                assert!(part.request(0).await.is_some());
            }
        };
        join_all((0..80).map(client)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_single_call_to_a_stuck_part_is_refused_at_the_limit() {
        let part = SerialPart::new();
        let _stuck = part.1.lock().await;
        assert_eq!(part.request(0).await, None);
    }

    #[test]
    fn a_wait_reads_back() {
        for is_overloaded in [false, true] {
            let wait = CallWait { waited: Duration::from_millis(u32::MAX.into()), is_overloaded };
            assert_eq!(CallWait::decode(wait.encode()), wait);
        }
    }
}
