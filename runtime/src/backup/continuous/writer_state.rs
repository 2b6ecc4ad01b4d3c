//! The writer of segments at one node, as a state machine without I/O. Its status and its problem follow from the state.
//!
//! Writes count as saved only after a review has found their segment, the segments before it and a base in the place.

use std::time::Duration;

use serde_json::{Value, json};
use synod_cluster::node::{Problem, ProblemKind};
use synod_storage::{LogMarks, SegmentHeader};
use tokio::time::Instant;

use super::names::SegmentId;
use super::review::{ChainBase, ChainReview, ReviewPlan, SEARCHED_SEGMENTS_MAX};
use super::segment_listing::PAGE_NAMES;

/// It covers a failover, and the start of a cluster.
const GRACE: Duration = Duration::from_secs(15);
/// Another node that keeps the lock for so long has succeeded, or reports its own failure.
const TAKEOVER_TIME: Duration = Duration::from_secs(20);
/// Maximum time between two reviews while a base is missing, which another node may take.
const BASE_POLL_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct WriterState {
    role: WriterRole,
    lag: WriterLag,
    /// Why this node last had to begin a new chain.
    last_hole: Option<String>,
    interval: Duration,
    /// The time between two reviews while nothing is written.
    poll_interval: Duration,
}

pub(super) enum WriterRole {
    /// The place has no name yet, so there is no lock to ask for.
    Naming,
    /// Another node may have the lock.
    Waiting,
    /// It has its turn, and has to read the last segment of the place.
    Reading,
    /// No segment can continue `last`, whose number is 0 in an empty place. `hole` is the fault that has caused that.
    Beginning {
        last: SegmentId,
        hole: Option<String>,
    },
    Writing(Box<WrittenChain>),
}

pub(super) struct WrittenChain {
    pub(super) head: SegmentId,
    pub(super) marks: LogMarks,
    /// The parts that only full backups have, as `head` names them.
    pub(super) uncovered: Vec<String>,
    /// The state machines whose last writes `head` lacks.
    behind: Vec<String>,
    base: Option<ChainBase>,
    /// The number from which a review lists the segments.
    first: u64,
    /// `None` if `head` has had no review.
    reviewed_at: Option<Instant>,
    /// The reviews since the segments were last listed.
    unlisted_reviews: u64,
}

pub(super) enum WriterEvent {
    /// The place has got a name, or another one.
    Named,
    /// Another node has had the lock for `waited`. `local_age` is that of the oldest unsaved write in this node's replicas.
    Waited {
        waited: Duration,
        local_age: Duration,
    },
    TurnBegan,
    RoundBegan,
    /// The place ends with this segment. A review lists from the number `first`.
    Read {
        head: SegmentId,
        header: Box<SegmentHeader>,
        first: u64,
    },
    /// No segment can continue `last`.
    ChainEnded {
        last: SegmentId,
        hole: Option<String>,
    },
    Stored(SegmentId, Box<SegmentHeader>),
    Reviewed(ChainReview),
    RoundSucceeded,
    Failed(String),
    TurnEnded,
}

/// Something that the caller logs, with its cause.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WriterNotice {
    Hole(String),
    Failure(String),
}

/// What keeps this node from calling all writes saved.
#[derive(Default)]
struct WriterLag {
    /// The beginning of the first round that has not succeeded. It also covers the replicas of other nodes.
    pending_since: Option<Instant>,
    /// Since when this node's segments have no base.
    baseless_since: Option<Instant>,
    /// Whether this node has tried to begin a chain. That moves the pins, so its replicas no longer show what is unsaved.
    has_moved_pins: bool,
    /// The failed rounds since the last good one, over all turns.
    failures: u32,
    last_failure: Option<String>,
    is_failure_logged: bool,
}

impl WriterState {
    pub(super) fn new(interval: Duration, poll_interval: Duration, now: Instant) -> Self {
        let lag = WriterLag { pending_since: Some(now), ..WriterLag::default() };
        Self { role: WriterRole::Naming, lag, last_hole: None, interval, poll_interval }
    }

    pub(super) fn apply(&mut self, event: WriterEvent, now: Instant) -> Option<WriterNotice> {
        match event {
            WriterEvent::Named => {
                self.role = WriterRole::Waiting;
                self.lag = WriterLag { pending_since: Some(now), ..WriterLag::default() };
            }
            WriterEvent::Waited { waited, local_age } => {
                let seems_saved = !self.lag.has_moved_pins && local_age <= self.interval * 2;
                if seems_saved || waited >= TAKEOVER_TIME {
                    self.lag = WriterLag::default();
                }
            }
            WriterEvent::TurnBegan => self.role = WriterRole::Reading,
            WriterEvent::RoundBegan => self.lag.pending_since = self.lag.pending_since.or(Some(now)),
            WriterEvent::Read { head, header, first } => {
                self.role = WriterRole::Writing(WrittenChain::new(head, *header, first));
            }
            WriterEvent::ChainEnded { last, hole } => {
                self.role = WriterRole::Beginning { last, hole };
                self.lag.has_moved_pins = true;
            }
            WriterEvent::Stored(head, header) => return self.note_stored(head, *header),
            WriterEvent::Reviewed(review) => self.note_review(review, now),
            WriterEvent::RoundSucceeded => {
                let is_reviewed = self.chain().is_some_and(|it| it.reviewed_at.is_some());
                let pending_since = self.lag.pending_since.filter(|_| !is_reviewed);
                let baseless_since = self.lag.baseless_since;
                self.lag = WriterLag { pending_since, baseless_since, ..WriterLag::default() };
            }
            WriterEvent::Failed(cause) => return self.note_failure(cause, now),
            WriterEvent::TurnEnded => self.role = WriterRole::Waiting,
        }
        None
    }

    pub(super) const fn role(&self) -> &WriterRole {
        &self.role
    }

    pub(super) fn chain(&self) -> Option<&WrittenChain> {
        match &self.role {
            WriterRole::Writing(chain) => Some(chain),
            WriterRole::Naming | WriterRole::Waiting | WriterRole::Reading | WriterRole::Beginning { .. } => {
                None
            }
        }
    }

    pub(super) const fn has_turn(&self) -> bool {
        !matches!(self.role, WriterRole::Naming | WriterRole::Waiting)
    }

    pub(super) const fn failures(&self) -> u32 {
        self.lag.failures
    }

    /// Whether the last round has left work, so that the next one should not wait for the interval.
    pub(super) const fn is_pending(&self) -> bool {
        self.lag.pending_since.is_some()
    }

    pub(super) fn wants_base(&self) -> bool {
        self.chain().is_some() && self.lag.baseless_since.is_some()
    }

    /// When the next review is due. `None` if that is at once.
    pub(super) fn next_review(&self) -> Option<Instant> {
        let pause = if self.wants_base() { BASE_POLL_INTERVAL } else { Duration::MAX };
        Some(self.chain()?.reviewed_at? + pause.min(self.poll_interval))
    }

    /// The age of the oldest write that no segment has. `local_age` is that of this node's replicas alone.
    pub(super) fn segment_delay(&self, local_age: Duration, now: Instant) -> Duration {
        local_age.max(age_of(self.lag.pending_since, now))
    }

    /// The age of the oldest write that the place may not restore. Zero only if all are saved.
    pub(super) fn unsaved_age(&self, local_age: Duration, now: Instant) -> Duration {
        self.segment_delay(local_age, now).max(age_of(self.lag.baseless_since, now))
    }

    /// An unsaved write that is older than this is a problem.
    pub(super) fn delay_max(&self) -> Duration {
        self.interval * 2 + GRACE
    }

    pub(super) fn problem(&self, local_age: Duration, now: Instant) -> Option<Problem> {
        let age = self.unsaved_age(local_age, now);
        if age <= self.delay_max() {
            return None;
        }
        let cause = match (&self.lag.last_failure, self.lag.baseless_since, self.lag.pending_since) {
            (Some(failure), _, _) => failure.as_str(),
            (None, Some(_), _) => "its segments wait for a full backup as their base",
            (None, None, Some(_)) => "a segment takes long, so check that backup.directory does not hang",
            (None, None, None) => {
                "the node that writes its segments fails or hangs, or the first map has no majority"
            }
        };
        let text = format!("the continuous backup lacks the writes of the last {} s: {cause}", age.as_secs());
        Some(Problem::new("backup", text).of_kind(ProblemKind::Backup))
    }

    /// It has no failure, which would show the place to each client with a token.
    pub(super) fn report(&self, local_age: Duration, now: Instant) -> Value {
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let chain = self.chain();
        let uncovered: Vec<&String> =
            chain.into_iter().flat_map(|it| it.uncovered.iter().chain(&it.behind)).collect();
        json!({
            "log_interval_ms": milliseconds(self.interval),
            "unsaved_age_ms": milliseconds(self.unsaved_age(local_age, now)),
            "is_writer": self.has_turn(),
            "last_segment_ms": chain.map(|it| it.head.time_ms),
            "last_hole": self.last_hole,
            "uncovered": uncovered,
            "is_base_incomplete": chain.and_then(|it| it.base.as_ref()).is_some_and(|it| !it.is_complete),
        })
    }

    fn note_stored(&mut self, head: SegmentId, header: SegmentHeader) -> Option<WriterNotice> {
        let mut chain = WrittenChain::new(head, header, head.number);
        let mut notice = None;
        match &mut self.role {
            WriterRole::Writing(before) => {
                chain.base = before.base.take();
                chain.first = before.first;
                chain.unlisted_reviews = before.unlisted_reviews;
            }
            WriterRole::Beginning { hole, .. } => {
                self.lag.baseless_since = self.lag.baseless_since.or(self.lag.pending_since);
                self.lag.has_moved_pins = false;
                if let Some(cause) = hole.take() {
                    self.last_hole = Some(cause.clone());
                    notice = Some(WriterNotice::Hole(cause));
                }
            }
            WriterRole::Naming | WriterRole::Waiting | WriterRole::Reading => return None,
        }
        self.role = WriterRole::Writing(chain);
        notice
    }

    fn note_review(&mut self, review: ChainReview, now: Instant) {
        let WriterRole::Writing(chain) = &mut self.role else { return };
        match review {
            ChainReview::Trusted => chain.unlisted_reviews += 1,
            // The review of a full backup runs beside the rounds, and may be about an earlier segment.
            ChainReview::Based(head, _) if head != chain.head => return,
            ChainReview::Based(_, base) => {
                if base.is_complete {
                    chain.first = base.after;
                }
                chain.base = Some(base);
                chain.unlisted_reviews = 0;
                self.lag.baseless_since = None;
            }
            ChainReview::Baseless => {
                chain.base = None;
                chain.first = chain.first.max(chain.head.number.saturating_sub(SEARCHED_SEGMENTS_MAX));
                self.lag.baseless_since = self.lag.baseless_since.or(self.lag.pending_since).or(Some(now));
            }
            // Names do not show the damage, so a restore avoids the file only if a new chain begins.
            ChainReview::Truncated(last, name) => {
                let hole = Some(format!("the file {name} is cut off"));
                self.apply(WriterEvent::ChainEnded { last, hole }, now);
                return;
            }
            ChainReview::Diverged => {
                self.role = WriterRole::Reading;
                return;
            }
        }
        chain.reviewed_at = Some(now);
    }

    /// The first rounds of a cluster that starts fail, so only a failure that lasts is logged.
    fn note_failure(&mut self, cause: String, now: Instant) -> Option<WriterNotice> {
        let is_logged = !self.lag.is_failure_logged && age_of(self.lag.pending_since, now) >= GRACE;
        self.lag.is_failure_logged |= is_logged;
        self.lag.failures = self.lag.failures.saturating_add(1);
        self.lag.last_failure = Some(cause.clone());
        is_logged.then_some(WriterNotice::Failure(cause))
    }
}

impl WrittenChain {
    fn new(head: SegmentId, header: SegmentHeader, first: u64) -> Box<Self> {
        let SegmentHeader { marks, uncovered, behind, .. } = header;
        Box::new(Self {
            head,
            marks,
            uncovered,
            behind,
            base: None,
            first,
            reviewed_at: None,
            unlisted_reviews: 0,
        })
    }

    /// Each review looks for the base and the last segments. A chain of N pages is listed whole in every Nth review.
    pub(super) fn review_plan(&self) -> ReviewPlan {
        let pages = self.head.number.saturating_sub(self.first) / PAGE_NAMES;
        let trusted_base = self.base.as_ref().filter(|_| self.unlisted_reviews < pages);
        ReviewPlan {
            head: self.head,
            first: self.first,
            trusted_base: trusted_base.map(|it| it.name.clone()),
        }
    }
}

/// At least a millisecond if there is a beginning, because zero means that all is saved.
fn age_of(since: Option<Instant>, now: Instant) -> Duration {
    since.map_or(Duration::ZERO, |it| now.saturating_duration_since(it).max(Duration::from_millis(1)))
}

#[cfg(test)]
mod tests {
    use super::WriterEvent::{Failed, Reviewed, RoundBegan, RoundSucceeded};
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn id(number: u64) -> SegmentId {
        SegmentId { timeline: 1, number, time_ms: number }
    }

    fn based(number: u64) -> WriterEvent {
        let base = ChainBase { name: "base".to_owned(), after: 1, is_complete: true };
        Reviewed(ChainReview::Based(id(number), base))
    }

    fn stored(number: u64) -> WriterEvent {
        WriterEvent::Stored(id(number), Box::default())
    }

    /// Says whether all writes are saved after a round with these events.
    fn round(state: &mut WriterState, events: Vec<WriterEvent>) -> bool {
        let now = Instant::now();
        for event in [RoundBegan].into_iter().chain(events).chain([RoundSucceeded]) {
            state.apply(event, now);
        }
        state.unsaved_age(Duration::ZERO, now).is_zero()
    }

    fn writing(head: u64) -> WriterState {
        let mut state = WriterState::new(SECOND, 55 * SECOND, Instant::now());
        let read = WriterEvent::Read { head: id(head), header: Box::default(), first: 1 };
        assert!(!round(&mut state, vec![WriterEvent::Named, WriterEvent::TurnBegan, read]));
        assert!(round(&mut state, vec![based(head)]));
        state
    }

    #[test]
    fn a_segment_is_saved_only_after_a_review_has_found_it_with_a_base() {
        for (review, is_saved, wants_base) in [
            (None, false, false),
            (Some(based(6)), true, false),
            (Some(based(5)), false, false),
            (Some(Reviewed(ChainReview::Baseless)), false, true),
            (Some(Reviewed(ChainReview::Truncated(id(6), "base".to_owned()))), false, false),
            (Some(Reviewed(ChainReview::Diverged)), false, false),
        ] {
            let mut state = writing(5);
            assert_eq!(round(&mut state, [stored(6)].into_iter().chain(review).collect()), is_saved);
            assert_eq!(state.wants_base(), wants_base);
        }
    }

    #[test]
    fn a_new_chain_is_unsaved_until_it_has_a_base() {
        let mut state = writing(5);
        let ended = WriterEvent::ChainEnded { last: id(5), hole: Some("dropped".to_owned()) };
        assert!(!round(&mut state, vec![ended, stored(6), Reviewed(ChainReview::Baseless)]));
        assert!(!round(&mut state, Vec::new()));
        assert!(round(&mut state, vec![based(6)]));
        assert_eq!(state.last_hole.as_deref(), Some("dropped"));
    }

    #[test]
    fn a_chain_of_several_pages_is_listed_once_in_as_many_reviews() {
        for (head, expected) in [(900, 0), (3_500, 3)] {
            let (mut state, mut trusted) = (writing(head), 0);
            while state.chain().unwrap().review_plan().trusted_base.is_some() {
                assert!(round(&mut state, vec![Reviewed(ChainReview::Trusted)]));
                trusted += 1;
            }
            assert_eq!(trusted, expected);
        }
    }

    #[test]
    fn only_a_failure_that_lasts_is_logged_and_only_once() {
        let began = Instant::now();
        let mut state = WriterState::new(SECOND, SECOND, began);
        let logged =
            [1, 14, 15, 16].map(|it| state.apply(Failed(String::new()), began + it * SECOND).is_some());
        assert_eq!(logged, [false, false, true, false]);
    }
}
