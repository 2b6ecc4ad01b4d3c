//! The rule for a queue whose host cannot keep up: which asks fail, and which calls form the next bundle. No I/O, and time is an argument.

use std::collections::VecDeque;
use std::time::Duration;

use synod_actors::entity_name::EntityName;
use synod_actors::overload::OverloadDetector;
use synod_protocols::vec_map::VecMap;
use synod_wire::error::Cause;
use tokio::time::Instant;

use crate::routing::call_bundle::Queued;
use crate::routing::fair_order::{CallClass, ClassifiedCall, classify, order};
use crate::routing::queue_load::BacklogSample;

/// How long a backlog of tells outlasts a shard that has stopped answering.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(30);
/// The next bundle offers twice the calls that the host has handled, and so many more.
const SPARE_CALLS: usize = 16;
/// During an overload, as many new requests stay in the queue as the host handles of a bundle, and so many more.
const SPARE_REQUESTS: usize = 8;

/// What a queue remembers from one bundle to the next while its host cannot keep up.
#[derive(Default)]
pub(super) struct SenderBacklog {
    /// The length of the next bundle. `None` without a backlog.
    pub(super) chosen: Option<usize>,
    /// About how many calls the host handles of one bundle.
    capacity: usize,
    /// The class at the front of that bundle.
    first_class: CallClass,
    /// Whether ordinary calls were cut when they last stood at the front.
    is_ordinary_behind: bool,
    pub(super) hot_entities: Vec<EntityName>,
    /// How long the slower ones of the last bundles took.
    bundle_time: Duration,
    /// During an overload, the excess is refused after so many further requests, without waiting for the bundle's answer.
    shed_after: Option<usize>,
    /// No tell expires before this time. Each answered bundle moves it.
    pub(super) tells_until: Option<Instant>,
}

/// A bundle after which calls are left in the queue.
pub(super) struct AnsweredBundle {
    pub(super) shard: u32,
    pub(super) sent: Instant,
    /// How many calls the host has handled, if it returned others for lack of time or because their locks were busy.
    pub(super) capacity: Option<usize>,
    /// Those of the whole pool, before the bundle's answers were handed out.
    pub(super) open_asks: usize,
}

/// What becomes of the waiting calls.
pub(super) struct BacklogPlan {
    /// In the order in which they leave.
    pub(super) kept: Vec<Queued>,
    /// Asks that fail as not executed.
    pub(super) failed: Vec<(Queued, Cause)>,
}

/// Decides which waiting asks fail now.
struct SheddingRule {
    now: Instant,
    bundle_time: Duration,
    capacity: usize,
    is_overloaded: bool,
    is_ordinary_behind: bool,
}

impl SenderBacklog {
    /// Takes the host's answer to a bundle, and all calls that wait after it. The sample lacks the number of refusals.
    pub(super) fn plan(
        &mut self,
        waiting: VecDeque<Queued>,
        bundle: &AnsweredBundle,
        is_overloaded: bool,
        now: Instant,
    ) -> (BacklogPlan, BacklogSample) {
        let quota = self.next_quota(bundle, now);
        let mut calls = classify(waiting);
        // One quick bundle says little about the next one.
        self.bundle_time = (now - bundle.sent).max(self.bundle_time * 7 / 8);
        if self.first_class == CallClass::Ordinary && bundle.capacity.is_some() {
            let is_left_over = |it: &ClassifiedCall| {
                it.class == CallClass::Ordinary && (it.queued.was_cut || it.queued.is_deferred)
            };
            self.is_ordinary_behind = calls.iter().any(is_left_over);
        }
        let sample = sample_of(&calls, bundle, now);
        let failed = self.take_failed(&mut calls, is_overloaded, now);
        self.note_hot_entities(&calls);
        let ordered = order(calls, self.first_class, quota);
        self.first_class = ordered.first_class;
        self.chosen = Some(ordered.chosen.max(SPARE_CALLS));
        (BacklogPlan { kept: ordered.calls, failed }, sample)
    }

    /// In place of [`SenderBacklog::plan`], for a queue whose calls keep their order. It only limits the next bundle.
    pub(super) fn keep_order(&mut self, bundle: &AnsweredBundle, now: Instant) {
        self.chosen = Some(self.next_quota(bundle, now));
    }

    /// Counts the first call of a request. Returns whether [`SenderBacklog::shed`] is due.
    pub(super) fn count_request(&mut self) -> bool {
        self.shed_after = self.shed_after.map(|left| left.saturating_sub(1));
        self.shed_after == Some(0)
    }

    /// Fails the excess while a bundle is under way. The other calls keep their order.
    pub(super) fn shed(
        &mut self,
        waiting: VecDeque<Queued>,
        is_overloaded: bool,
        now: Instant,
    ) -> BacklogPlan {
        let mut calls = classify(waiting);
        let failed = self.take_failed(&mut calls, is_overloaded, now);
        BacklogPlan { kept: calls.into_iter().map(|it| it.queued).collect(), failed }
    }

    /// Whether there is a backlog, and the host will not handle so many calls of its next bundle.
    pub(super) const fn exceeds_next_bundle(&self, calls: usize) -> bool {
        self.chosen.is_some() && calls > self.capacity
    }

    /// The host has had time for a whole bundle.
    pub(super) fn end(&mut self) {
        self.chosen = None;
        self.shed_after = None;
        self.hot_entities.clear();
        self.is_ordinary_behind = false;
    }

    /// Notes an answered bundle, and gives the number of calls that the next one may have for an entity.
    fn next_quota(&mut self, bundle: &AnsweredBundle, now: Instant) -> usize {
        // A bundle of cheap calls says little about the next one, so the estimate grows slowly.
        self.capacity = bundle.capacity.unwrap_or(self.capacity * 5 / 4 + 1);
        self.tells_until = Some(now + BACKLOG_TIMEOUT);
        2 * self.capacity + SPARE_CALLS
    }

    fn take_failed(
        &mut self,
        calls: &mut Vec<ClassifiedCall>,
        is_overloaded: bool,
        now: Instant,
    ) -> Vec<(Queued, Cause)> {
        let rule = SheddingRule::of(self, now, is_overloaded);
        let failed = rule.take_failed(calls);
        self.shed_after = rule.interval(calls.len());
        failed
    }

    fn note_hot_entities(&mut self, calls: &[ClassifiedCall]) {
        self.hot_entities.clear();
        for ClassifiedCall { queued, .. } in calls.iter().filter(|it| it.class == CallClass::Hot) {
            if !self.hot_entities.contains(&queued.envelope.entity) {
                self.hot_entities.push(queued.envelope.entity.clone());
            }
        }
    }
}

impl SheddingRule {
    const fn of(backlog: &SenderBacklog, now: Instant, is_overloaded: bool) -> Self {
        let SenderBacklog { bundle_time, capacity, is_ordinary_behind, .. } = *backlog;
        Self { now, bundle_time, capacity, is_overloaded, is_ordinary_behind }
    }

    /// After how many requests a queue of this length is examined again. A long queue is examined rarely, so each request pays little.
    fn interval(&self, length: usize) -> Option<usize> {
        self.is_overloaded.then_some((length / 2).max(self.capacity + SPARE_REQUESTS))
    }

    /// Keeps only the newest refusable calls. A first call may be cheap, and each that passes brings later ones that cannot be refused.
    fn take_failed(&self, calls: &mut Vec<ClassifiedCall>) -> Vec<(Queued, Cause)> {
        let mut failed = Vec::new();
        // Counts for each hot entity, and for all others together.
        let mut newer = VecMap::<Option<usize>, usize>::new();
        for call in std::mem::take(calls).into_iter().rev() {
            let mut is_excess = false;
            if self.may_refuse(&call) {
                let count = newer.entry((call.class == CallClass::Hot).then_some(call.entity), || 0);
                *count += 1;
                is_excess = *count > self.capacity + SPARE_REQUESTS
                    || self.now - call.queued.since >= OverloadDetector::WAIT_OVERLOADED;
            }
            if is_excess {
                failed.push((call.queued, Cause::MailboxFull));
            } else if self.expires(&call.queued) {
                failed.push((call.queued, Cause::Timeout));
            } else {
                calls.push(call);
            }
        }
        calls.reverse();
        failed
    }

    /// Calls that only wait behind hot entities or tells are not part of the excess.
    fn may_refuse(&self, ClassifiedCall { queued, class, .. }: &ClassifiedCall) -> bool {
        self.is_overloaded
            && queued.may_fail_early()
            && queued.request.as_ref().is_some_and(|request| request.is_refusable())
            && (*class == CallClass::Hot || self.is_ordinary_behind)
    }

    /// Whether the answer would probably come too late. The caller's own timer would then report *unknown*.
    fn expires(&self, queued: &Queued) -> bool {
        let until = queued.envelope.until;
        queued.may_fail_early() && until - self.now <= (2 * self.bundle_time).min((until - queued.since) / 2)
    }
}

fn sample_of(calls: &[ClassifiedCall], bundle: &AnsweredBundle, now: Instant) -> BacklogSample {
    let all = || calls.iter().map(|it| &it.queued);
    let wait_since = |oldest: Option<Instant>| oldest.map_or(Duration::ZERO, |since| now - since);
    let longest_ask_wait = wait_since(all().filter(|it| it.is_ask()).map(|it| it.since).min());
    BacklogSample {
        open_asks: bundle.open_asks,
        waiting: calls.len(),
        longest_wait: wait_since(all().map(|it| it.since).min()),
        longest_ask_wait,
        handled: bundle.capacity.unwrap_or_default() as u64,
        refused: 0,
        has_overloaded_port: longest_ask_wait >= OverloadDetector::WAIT_TOLERATED
            && all().filter_map(|it| it.request.as_ref()).any(|request| request.has_met_overload()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use synod_actors::actor::EntityEnvelope;
    use synod_actors::overload::RequestMark;
    use tokio::sync::oneshot;

    use super::*;
    use crate::routing::queue_load::OpenCallToken;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// The first call of a request, which has entered the queue at `since` and has a deadline of 5 s.
    fn ask(entity: &str, number: u64, since: Instant) -> Queued {
        let envelope = EntityEnvelope {
            entity: entity.into(),
            message: 0,
            id: "",
            body: Bytes::new(),
            until: since + 5_000 * MILLISECOND,
            is_foreign: false,
            answer: Some(oneshot::channel().0),
            tell: None,
            trace: None,
            effect: None,
        };
        let request = Arc::new(RequestMark::default());
        request.allow_refusal();
        Queued {
            request: Some(request),
            token: Some(OpenCallToken::default()),
            ..Queued::new(envelope, number, since)
        }
    }

    /// The host has handled two calls in 50 ms. Gives the numbers that stay, and those that fail.
    fn plan(waiting: Vec<Queued>, is_overloaded: bool, now: Instant) -> (Vec<u64>, Vec<(u64, Cause)>) {
        let bundle =
            AnsweredBundle { shard: 0, sent: now - 50 * MILLISECOND, capacity: Some(2), open_asks: 0 };
        let (BacklogPlan { kept, failed }, _) =
            SenderBacklog::default().plan(waiting.into(), &bundle, is_overloaded, now);
        (
            kept.iter().map(|it| it.number).collect(),
            failed.iter().map(|(it, cause)| (it.number, *cause)).collect(),
        )
    }

    #[test]
    fn an_overload_refuses_the_oldest_calls_to_a_hot_entity_and_no_others() {
        let since = Instant::now() + 1_000 * MILLISECOND;
        let waiting =
            || Vec::from_iter((1..=13).map(|it| ask(if it == 1 { "k/cold" } else { "k/hot" }, it, since)));
        let (kept, failed) = plan(waiting(), true, since);
        assert_eq!(failed, [(3, Cause::MailboxFull), (2, Cause::MailboxFull)]);
        assert_eq!(kept, Vec::from_iter((4..=13).chain([1])));
        assert_eq!(plan(waiting(), false, since).1, []);
    }

    #[test]
    fn an_ask_fails_while_it_can_still_be_called_not_executed() {
        let since = Instant::now();
        for (left_ms, is_doubtful, fails) in [(101, false, false), (100, false, true), (100, true, false)] {
            let waiting = vec![Queued { is_doubtful, ..ask("k/1", 1, since) }];
            let (_, failed) = plan(waiting, false, since + (5_000 - left_ms) * MILLISECOND);
            assert_eq!(failed, Vec::from_iter(fails.then_some((1, Cause::Timeout))));
        }
    }
}
