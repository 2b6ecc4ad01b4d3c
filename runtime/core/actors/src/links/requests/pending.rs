//! The requests of one link that wait for an answer, in places that are used again and again, with one coarse deadline.
//!
//! Each place has its own lock, which its asker and whoever brings the answer take in turn: they meet nowhere else. Which places are
//! free is the askers' business alone. No timer per request: [`PendingRequests::expire`] is called when [`PendingRequests::due`] comes, by one sweeper
//! for all links of a node.

use std::sync::OnceLock;
use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, MutexGuard};
use synod_protocols::Timestamp;
use synod_wire::error::{AskError, Cause};

use super::reply::ReplyResult;

/// How many places the first row has; each further one has twice as many as the one before.
const FIRST: usize = 64;
/// How many rows there may be.
const ROWS: usize = 18;
/// The bits of a correlation that name the place; above them stands how often the place was used.
const PLACE_BITS: u32 = 24;

/// The table.
#[derive(Default)]
pub(crate) struct PendingRequests {
    rows: [OnceLock<Box<[Mutex<RequestSlot>]>>; ROWS],
    allocator: Mutex<SlotAllocator>,
}

/// A request that has a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NewRequest {
    pub(crate) correlation: u64,
    /// Whether [`PendingRequests::due`] became earlier.
    pub(crate) sooner: bool,
    /// How many others of the link wait.
    pub(crate) others: usize,
}

/// What askers share.
#[derive(Default)]
struct SlotAllocator {
    free: Vec<u32>,
    /// How many places were ever used.
    opened: u32,
    /// How many requests were entered.
    entered: u64,
    /// Not later than the earliest deadline; `None` when none is known.
    due: Option<Timestamp>,
    closed: bool,
}

/// Where one request waits at a time.
#[derive(Default)]
struct RequestSlot {
    /// Which of its requests is there, or was last.
    turn: u64,
    /// Its number among all of the link.
    number: u64,
    deadline: Timestamp,
    stage: RequestStage,
}

#[derive(Default)]
enum RequestStage {
    #[default]
    Free,
    Waiting(Option<Waker>),
    Answered(ReplyResult),
}

impl PendingRequests {
    /// Enters a request. `None` when the link is gone, or has sixteen million requests. Whoever enters one takes its answer or
    /// withdraws it.
    pub(crate) fn enter(&self, deadline: Timestamp) -> Option<NewRequest> {
        let mut allocator = self.allocator.lock();
        if allocator.closed {
            return None;
        }
        let index = match allocator.free.pop() {
            Some(index) => index,
            None => self.open(&mut allocator)?,
        };
        allocator.entered += 1;
        let others = allocator.opened as usize - allocator.free.len() - 1;
        let sooner = deadline != Timestamp::NEVER && allocator.due.is_none_or(|due| deadline < due);
        if sooner {
            allocator.due = Some(deadline);
        }
        // Before the allocator is left, so that whoever looks through all places finds it.
        let mut place = self.place(index)?;
        place.turn += 1;
        (place.number, place.deadline, place.stage) =
            (allocator.entered, deadline, RequestStage::Waiting(None));
        Some(NewRequest { correlation: place.turn << PLACE_BITS | u64::from(index), sooner, others })
    }

    /// Gives a request its answer; `false` when nobody waits for it (any more).
    pub(crate) fn answer(&self, correlation: u64, answer: ReplyResult) -> bool {
        let Some(mut place) = self.place_of(correlation) else { return false };
        let RequestStage::Waiting(waker) = &mut place.stage else { return false };
        let waker = waker.take();
        place.stage = RequestStage::Answered(answer);
        drop(place);
        if let Some(waker) = waker {
            waker.wake();
        }
        true
    }

    /// The answer to a request, which is over then. While there is none, the task is woken when there is.
    pub(crate) fn poll(&self, correlation: u64, task: &mut Context<'_>) -> Poll<ReplyResult> {
        const GONE: AskError = AskError::unknown(Cause::LinkLost);
        let Some(mut place) = self.place_of(correlation) else { return Poll::Ready(Err(GONE)) };
        if let RequestStage::Waiting(waker) = &mut place.stage {
            if !waker.as_ref().is_some_and(|known| known.will_wake(task.waker())) {
                *waker = Some(task.waker().clone());
            }
            return Poll::Pending;
        }
        match self.leave(correlation, place) {
            RequestStage::Answered(answer) => Poll::Ready(answer),
            RequestStage::Waiting(_) | RequestStage::Free => Poll::Ready(Err(GONE)),
        }
    }

    /// Takes a request back that was not sent, or whose answer is of no interest; `true` when it had not been answered.
    pub(crate) fn withdraw(&self, correlation: u64) -> bool {
        let Some(place) = self.place_of(correlation) else { return false };
        matches!(self.leave(correlation, place), RequestStage::Waiting(_))
    }

    /// When to call [`PendingRequests::expire`].
    pub(crate) fn due(&self) -> Option<Timestamp> {
        self.allocator.lock().due
    }

    /// Fails what has waited for too long.
    pub(crate) fn expire(&self, now: Timestamp) {
        let mut allocator = self.allocator.lock();
        let (late, due) = self.fail(allocator.opened, now, AskError::unknown(Cause::Timeout));
        allocator.due = due.filter(|due| *due != Timestamp::NEVER);
        drop(allocator);
        wake(late);
    }

    /// Fails all and takes no more: the link is gone, and what was sent may have been executed.
    pub(crate) fn close(&self) {
        let mut allocator = self.allocator.lock();
        (allocator.closed, allocator.due) = (true, None);
        let (lost, _) = self.fail(allocator.opened, Timestamp::NEVER, AskError::unknown(Cause::LinkLost));
        drop(allocator);
        wake(lost);
    }

    /// Fails whatever waits in the first `opened` places until `now` at most; gives who is to be woken, by number, and the earliest
    /// deadline of the others.
    fn fail(&self, opened: u32, now: Timestamp, error: AskError) -> (Vec<(u64, Waker)>, Option<Timestamp>) {
        let (mut wakers, mut due): (_, Option<Timestamp>) = (Vec::new(), None);
        for mut place in (0..opened).filter_map(|index| self.place(index)) {
            let (number, deadline) = (place.number, place.deadline);
            let RequestStage::Waiting(waker) = &mut place.stage else { continue };
            if deadline > now {
                due = Some(due.map_or(deadline, |due| due.min(deadline)));
                continue;
            }
            wakers.extend(waker.take().map(|waker| (number, waker)));
            place.stage = RequestStage::Answered(Err(error));
        }
        (wakers, due)
    }

    /// Ends the turn of a place; gives what was there.
    fn leave(&self, correlation: u64, mut place: MutexGuard<'_, RequestSlot>) -> RequestStage {
        let stage = std::mem::take(&mut place.stage);
        drop(place);
        if !matches!(stage, RequestStage::Free) {
            self.allocator.lock().free.push(index_of(correlation));
        }
        stage
    }

    /// One more place.
    fn open(&self, allocator: &mut SlotAllocator) -> Option<u32> {
        let index = allocator.opened;
        let (row, _) = position(index);
        self.rows.get(row)?.get_or_init(|| (0..FIRST << row).map(|_| Mutex::default()).collect());
        allocator.opened += 1;
        Some(index)
    }

    /// The place of a request, if that is there still: peers say correlations too.
    fn place_of(&self, correlation: u64) -> Option<MutexGuard<'_, RequestSlot>> {
        self.place(index_of(correlation)).filter(|place| place.turn == correlation >> PLACE_BITS)
    }

    fn place(&self, index: u32) -> Option<MutexGuard<'_, RequestSlot>> {
        let (row, column) = position(index);
        let place = self.rows.get(row)?.get()?.get(column)?;
        Some(place.lock())
    }
}

/// In the order in which they were asked.
fn wake(mut wakers: Vec<(u64, Waker)>) {
    wakers.sort_unstable_by_key(|(number, _)| *number);
    wakers.into_iter().for_each(|(_, waker)| waker.wake());
}

/// The row of a place, and where in it the place is.
const fn position(index: u32) -> (usize, usize) {
    let row = (index as usize / FIRST + 1).ilog2() as usize;
    (row, index as usize - FIRST * ((1 << row) - 1))
}

const fn index_of(correlation: u64) -> u32 {
    correlation as u32 & ((1 << PLACE_BITS) - 1)
}

#[cfg(test)]
#[path = "pending_tests.rs"]
mod tests;
