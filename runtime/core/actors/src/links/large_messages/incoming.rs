//! Large messages on their way in, and what has to wait for them: frames for a target that were sent after one are held back until it
//! is there as a whole, so that the target gets everything in the order in which it was sent. Other targets go on.
//!
//! Delivers nothing: it says what is to be delivered, and whoever does so keeps the guard meanwhile, so that nothing overtakes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use synod_protocols::Timestamp;
use synod_wire::Head;

/// How many large messages of one link may be out of order before their places.
const EARLY_MAX: usize = 1 << 12;

/// How far numbers may be ahead of the first large message that is not done with.
const AHEAD_MAX: u64 = 1 << 16;

/// How many places of one link may be empty.
const PLACES_MAX: usize = 1 << 16;

/// What a frame that waits takes beside its bytes: its place in the queue, which may have as many free ones, and what the allocator adds.
const FRAME_BYTES: usize = 128;

/// What one link has announced and not brought.
#[derive(Default)]
pub(crate) struct IncomingParcels {
    state: Mutex<State>,
    /// How many targets have frames held back: looked at for every frame.
    targets: AtomicUsize,
    /// When anything was last heard of a large message, in nanoseconds.
    heard: AtomicU64,
}

#[derive(Default)]
struct State {
    /// Frames and places by target, from the first place on.
    held: BTreeMap<u64, VecDeque<HeldItem>>,
    /// What the frames held back take.
    small: usize,
    /// Bytes of the large messages that wait.
    large: usize,
    /// Places that are announced and empty.
    places: BTreeMap<u64, ReservedPlace>,
    /// Large messages whose place has not come yet.
    early: BTreeMap<u64, Bytes>,
    /// Every number up to this one is done with, and these beyond it.
    done_to: u64,
    done: BTreeSet<u64>,
}

struct ReservedPlace {
    /// Of the message that is to come.
    head: Head,
    /// In whose order it is, if it is in anybody's.
    target: Option<u64>,
}

enum HeldItem {
    Frame(Bytes),
    Large(Bytes),
    Place(u64),
}

/// Access to the table, for as long as what it said is being delivered.
pub(crate) struct IncomingGuard<'a> {
    state: MutexGuard<'a, State>,
    targets: &'a AtomicUsize,
}

/// What becomes of a large message that is there as a whole.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParcelAction {
    /// These frames are to be delivered, in this order; it may be none of them yet.
    Deliver(Vec<Bytes>),
    /// Its place has not come yet: it waits.
    Early,
    /// It was there before.
    Again,
    /// Too many wait for their places.
    TooMany,
}

impl IncomingParcels {
    /// Whether anything is held back at all.
    pub(crate) fn is_holding(&self) -> bool {
        self.targets.load(Ordering::Acquire) > 0
    }

    /// Something was heard of a large message: a place, or a part.
    pub(crate) fn hear(&self, now: Timestamp) {
        self.heard.fetch_max(now.0, Ordering::Relaxed);
    }

    /// When the large messages that have a place and are not there are to be given up, if nothing is heard until then. Not each by
    /// itself: a peer has a few streams for all of them, and one may wait for long until the others have come.
    pub(crate) fn due(&self, wait_max: Duration) -> Option<Timestamp> {
        let waits = !self.open().state.places.is_empty();
        waits.then(|| self.wait_until(wait_max))
    }

    /// The large messages that are to be given up by now, with their headers.
    pub(crate) fn overdue(&self, now: Timestamp, wait_max: Duration) -> Vec<(u64, Head)> {
        // Looked at within the table: whoever enters a place has been heard before.
        let open = self.open();
        if self.wait_until(wait_max) > now {
            return Vec::new();
        }
        open.state.places.iter().map(|(number, place)| (*number, place.head.clone())).collect()
    }

    /// Opens the table.
    pub(crate) fn open(&self) -> IncomingGuard<'_> {
        let state = self.state.lock();
        IncomingGuard { state, targets: &self.targets }
    }

    fn wait_until(&self, wait_max: Duration) -> Timestamp {
        Timestamp(self.heard.load(Ordering::Relaxed)).after(wait_max)
    }
}

impl IncomingGuard<'_> {
    /// Holds a frame back if it has to wait for a large one; gives it back when it need not. `Err` when those that wait would take more
    /// than `limit` bytes.
    pub(crate) fn hold(&mut self, target: u64, frame: Bytes, limit: usize) -> Result<Option<Bytes>, Bytes> {
        let state = &mut *self.state;
        let Some(queue) = state.held.get_mut(&target) else { return Ok(Some(frame)) };
        let room = room_of(&frame);
        if state.small + room > limit {
            return Err(frame);
        }
        state.small += room;
        // A copy: the frame itself keeps all that came with the same read.
        queue.push_back(HeldItem::Frame(Bytes::copy_from_slice(&frame)));
        Ok(None)
    }

    /// The place of a message with this header has come, in the order of `target` if it is in anybody's. If the large message was there
    /// before, gives what is to be delivered then.
    pub(crate) fn place(&mut self, number: u64, head: Head, target: Option<u64>) -> Option<Vec<Bytes>> {
        let full = self.state.places.len() >= PLACES_MAX;
        if full || self.is_done(number) || self.state.places.contains_key(&number) {
            return None;
        }
        self.state.places.insert(number, ReservedPlace { head, target });
        if let Some(target) = target {
            self.state.held.entry(target).or_default().push_back(HeldItem::Place(number));
        }
        self.targets.fetch_max(self.state.held.len(), Ordering::Release);
        let whole = self.state.early.remove(&number)?;
        self.state.large -= whole.len();
        // It was within its limit when it came.
        match self.whole(number, whole, usize::MAX) {
            ParcelAction::Deliver(ready) => Some(ready),
            ParcelAction::Early | ParcelAction::Again | ParcelAction::TooMany => None,
        }
    }

    /// A large message is there as a whole; not taken when it has to wait and more than `limit` bytes of large ones would.
    pub(crate) fn whole(&mut self, number: u64, whole: Bytes, limit: usize) -> ParcelAction {
        if self.is_done(number) || self.state.early.contains_key(&number) {
            return ParcelAction::Again;
        }
        let full = self.state.early.len() >= EARLY_MAX || self.state.large + whole.len() > limit;
        if full && !self.is_first(number) {
            return ParcelAction::TooMany;
        }
        let Some(ReservedPlace { target, .. }) = self.state.places.remove(&number) else {
            self.state.large += whole.len();
            self.state.early.insert(number, whole);
            return ParcelAction::Early;
        };
        self.is_over(number);
        let ready = match target {
            Some(target) => self.fill(target, number, Some(whole)),
            None => vec![whole],
        };
        ParcelAction::Deliver(ready)
    }

    /// A large message will not come; `None` when it is done with already, else what has waited for nothing else.
    pub(crate) fn without(&mut self, number: u64) -> Option<Vec<Bytes>> {
        if self.is_done(number) {
            return None;
        }
        self.is_over(number);
        // It may have come before, without its place.
        self.state.large -= self.state.early.remove(&number).map_or(0, |early| early.len());
        let target = self.state.places.remove(&number).and_then(|place| place.target);
        Some(target.map(|target| self.fill(target, number, None)).unwrap_or_default())
    }

    /// Nothing more will come: all that was held back, by target.
    pub(crate) fn end(&mut self) -> Vec<Bytes> {
        let held = std::mem::take(&mut *self.state).held;
        let frames = held.into_values().flatten().filter_map(|item| match item {
            HeldItem::Frame(frame) | HeldItem::Large(frame) => Some(frame),
            HeldItem::Place(_) => None,
        });
        frames.collect()
    }

    /// Puts a large message in its place, or takes the place away, and gives what is first in line then.
    fn fill(&mut self, target: u64, number: u64, whole: Option<Bytes>) -> Vec<Bytes> {
        let state = &mut *self.state;
        let Some(queue) = state.held.get_mut(&target) else { return Vec::new() };
        let here = |item: &HeldItem| matches!(item, HeldItem::Place(found) if *found == number);
        if let Some(position) = queue.iter().position(here) {
            match whole {
                Some(whole) => {
                    state.large += whole.len();
                    queue[position] = HeldItem::Large(whole);
                }
                None => drop(queue.remove(position)),
            }
        }
        let mut ready = Vec::new();
        while let Some(item) = queue.pop_front_if(|item| !matches!(item, HeldItem::Place(_))) {
            match item {
                HeldItem::Frame(frame) => {
                    state.small -= room_of(&frame);
                    ready.push(frame);
                }
                HeldItem::Large(whole) => {
                    state.large -= whole.len();
                    ready.push(whole);
                }
                HeldItem::Place(_) => unreachable!("it waits for its message"),
            }
        }
        if queue.is_empty() {
            state.held.remove(&target);
        }
        ready
    }

    /// Whether a large message could be delivered as soon as it is there.
    fn is_first(&self, number: u64) -> bool {
        match self.state.places.get(&number) {
            Some(ReservedPlace { target: None, .. }) => true,
            Some(ReservedPlace { target: Some(target), .. }) => {
                let first = self.state.held.get(target).and_then(|queue| queue.front());
                matches!(first, Some(HeldItem::Place(found)) if *found == number)
            }
            None => false,
        }
    }

    /// Whether a large message came, or will not be taken.
    pub(crate) fn is_done(&self, number: u64) -> bool {
        number <= self.state.done_to || self.state.done.contains(&number)
    }

    /// Whether no honest peer is at this number: what is kept of those that are done with is bounded by that.
    pub(crate) fn is_beyond(&self, number: u64) -> bool {
        number.saturating_sub(self.state.done_to) > AHEAD_MAX
    }

    fn is_over(&mut self, number: u64) {
        let state = &mut *self.state;
        state.done.insert(number);
        while state.done.remove(&state.done_to.saturating_add(1)) {
            state.done_to += 1;
        }
    }
}

/// What a frame that waits takes.
fn room_of(frame: &Bytes) -> usize {
    frame.len() + FRAME_BYTES
}

impl Drop for IncomingGuard<'_> {
    /// What was taken out is delivered: others need not look into the table for it. Not before, lest a frame that was sent later, and
    /// finds nothing held, comes first.
    fn drop(&mut self) {
        self.targets.store(self.state.held.len(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 20;
    /// Room for two frames of half as many bytes.
    const SMALL: usize = LIMIT + 2 * FRAME_BYTES;

    fn frame(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn ready(frames: &[&'static str]) -> ParcelAction {
        ParcelAction::Deliver(frames.iter().map(|text| frame(text)).collect())
    }

    #[test]
    fn places_are_given_up_together_when_nothing_was_heard_for_long() {
        let (arrivals, wait_max) = (IncomingParcels::default(), Duration::from_nanos(30));
        arrivals.hear(Timestamp(100));
        assert_eq!(arrivals.due(wait_max), None, "nothing is expected");
        let reply = Head::Reply { correlation: 5, stream: false };
        arrivals.open().place(1, Head::Announce, Some(7));
        arrivals.open().place(2, reply.clone(), None);
        assert_eq!(arrivals.due(wait_max), Some(Timestamp(130)));
        arrivals.hear(Timestamp(120));
        arrivals.hear(Timestamp(110));
        assert_eq!(arrivals.due(wait_max), Some(Timestamp(150)));
        assert_eq!(arrivals.open().whole(1, frame("x"), LIMIT), ready(&["x"]));
        assert_eq!(arrivals.overdue(Timestamp(149), wait_max), []);
        assert_eq!(arrivals.overdue(Timestamp(150), wait_max), [(2, reply)]);
        arrivals.open().without(2);
        assert_eq!(arrivals.due(wait_max), None);
    }

    #[test]
    fn a_message_that_came_before_its_place_and_is_refused_there_keeps_no_room() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        let large = || Bytes::from_static(&[1; LIMIT]);
        assert_eq!(open.whole(1, large(), LIMIT), ParcelAction::Early);
        assert_eq!(open.whole(2, large(), LIMIT), ParcelAction::TooMany);
        assert_eq!(open.without(1), Some(vec![]));
        assert_eq!(open.whole(3, large(), LIMIT), ParcelAction::Early);
    }

    #[test]
    fn what_was_sent_after_a_large_message_waits_for_it_and_other_targets_do_not() {
        let arrivals = IncomingParcels::default();
        assert!(!arrivals.is_holding());
        let mut open = arrivals.open();
        assert_eq!(open.place(1, Head::Announce, Some(7)), None);
        assert!(arrivals.is_holding());
        assert_eq!(open.hold(8, frame("other"), SMALL), Ok(Some(frame("other"))));
        assert_eq!(open.hold(7, frame("a"), SMALL), Ok(None));
        assert_eq!(open.place(2, Head::Announce, Some(7)), None);
        assert_eq!(open.hold(7, frame("b"), SMALL), Ok(None));
        assert_eq!(open.whole(2, frame("second"), LIMIT), ready(&[]), "the first one is not there");
        assert_eq!(open.whole(1, frame("first"), LIMIT), ready(&["first", "a", "second", "b"]));
        assert_eq!(open.whole(1, frame("first"), LIMIT), ParcelAction::Again);
        assert_eq!(open.hold(7, frame("c"), SMALL), Ok(Some(frame("c"))));
        assert!(arrivals.is_holding(), "they are on their way to the feed, and nothing may overtake them");
        drop(open);
        assert!(!arrivals.is_holding());
    }

    #[test]
    fn one_that_comes_before_its_place_waits_for_it() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        assert_eq!(open.whole(1, frame("early"), LIMIT), ParcelAction::Early);
        assert_eq!(open.whole(1, frame("early"), LIMIT), ParcelAction::Again);
        assert_eq!(open.place(1, Head::Announce, Some(7)), Some(vec![frame("early")]));
        assert_eq!(open.place(2, Head::Announce, None), None);
        assert_eq!(open.whole(2, frame("an answer"), LIMIT), ready(&["an answer"]));
        assert_eq!((open.state.large, open.state.done_to, open.state.done.len()), (0, 2, 0));
    }

    #[test]
    fn one_that_will_not_come_lets_the_rest_go() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        open.place(1, Head::Announce, Some(7));
        assert_eq!(open.hold(7, frame("a"), SMALL), Ok(None));
        assert_eq!(open.without(1), Some(vec![frame("a")]));
        assert_eq!(open.without(1), None);
        assert_eq!(open.without(2), Some(Vec::new()), "nor its place");
        assert_eq!(open.place(2, Head::Announce, Some(7)), None);
        assert_eq!(open.hold(7, frame("b"), SMALL), Ok(Some(frame("b"))));
    }

    #[test]
    fn what_waits_is_bounded_and_not_lost_with_the_link() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        open.place(1, Head::Announce, Some(7));
        assert_eq!(open.hold(7, frame("0123456789"), SMALL), Ok(None));
        assert_eq!(open.hold(7, frame("0123456789+"), SMALL), Err(frame("0123456789+")));
        assert_eq!(open.hold(7, frame("abc"), SMALL), Ok(None));
        assert_eq!(open.end(), [frame("0123456789"), frame("abc")]);
        drop(open);
        assert!(!arrivals.is_holding());
    }

    #[test]
    fn what_waits_keeps_no_more_memory_than_is_counted_for_it() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        open.place(1, Head::Announce, Some(7));
        let read = Bytes::from(vec![0; 1 << 20]);
        assert_eq!(open.hold(7, read.slice(..3), 1 << 20), Ok(None));
        assert!(read.is_unique(), "three bytes keep all that one read brought");
        let empty = (0..1 << 16).take_while(|_| open.hold(7, Bytes::new(), 1 << 20) == Ok(None)).count();
        assert!(empty < 1 << 14, "{empty} empty frames in a mebibyte");
    }

    #[test]
    fn however_many_come_before_one_that_is_missing_each_is_settled() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        open.place(1, Head::Announce, None);
        for number in 2..=5_000 {
            open.place(number, Head::Announce, None);
            assert_eq!(open.whole(number, frame("x"), LIMIT), ready(&["x"]));
        }
        open.place(5_001, Head::Announce, Some(7));
        assert_eq!(open.hold(7, frame("behind"), SMALL), Ok(None));
        assert_eq!(open.without(5_001), Some(vec![frame("behind")]));
        assert_eq!([AHEAD_MAX, AHEAD_MAX + 1].map(|number| open.is_beyond(number)), [false, true]);
    }

    #[test]
    fn large_messages_that_wait_are_bounded_too() {
        let arrivals = IncomingParcels::default();
        let mut open = arrivals.open();
        open.place(1, Head::Announce, Some(7));
        open.place(2, Head::Announce, Some(7));
        open.place(3, Head::Announce, Some(7));
        assert_eq!(open.whole(2, frame("0123456789"), LIMIT), ready(&[]));
        assert_eq!(open.whole(3, frame("0123456789+"), LIMIT), ParcelAction::TooMany);
        assert_eq!(open.whole(4, frame("0123456789+"), LIMIT), ParcelAction::TooMany);
        assert_eq!(
            open.hold(7, frame("01234567890123456789"), SMALL),
            Ok(None),
            "small ones have room of their own"
        );
        assert_eq!(open.without(3), Some(Vec::new()));
        let first = open.whole(1, frame("0123456789012345678901"), LIMIT);
        assert_eq!(
            first,
            ready(&["0123456789012345678901", "0123456789", "01234567890123456789"]),
            "who waits for nobody is not bounded here"
        );
        assert_eq!((open.state.small, open.state.large), (0, 0));
    }
}
