//! A first-in, first-out queue of tasks that wait for room. Each waiter brings a function that checks for room.
//! The code that frees room reports how much there is.
//!
//! A waiter may go when there is room for it and all before it, so a task that does not run delays only its own waiters.
//! New waiters go to the back, also while woken ones have not run yet. Of two waiters in one task the first goes first,
//! unless the task no longer polls it, as when an actor waits only for the second.

use std::collections::{BTreeSet, VecDeque};
use std::future::poll_fn;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, Waker};

use parking_lot::Mutex;

/// The line.
#[derive(Debug, Default)]
pub(crate) struct WaitQueue {
    /// How many wait: all that is looked at while nobody does.
    waiting: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last: u64,
    waiting: VecDeque<QueuedWaiter>,
    /// The numbers of those that were not woken since they looked.
    asleep: BTreeSet<u64>,
}

#[derive(Debug)]
struct QueuedWaiter {
    /// Its place in the order.
    number: u64,
    /// Its task, once that is known.
    task: Option<Waker>,
    /// How often it has looked.
    looks: u64,
}

/// How many wait in the same task before one, and how often they have looked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct EarlierWaiters(usize, u64);

/// What one knows of its earlier waiters since it last looked.
#[derive(Debug, Default)]
struct YieldState {
    earlier: Option<EarlierWaiters>,
    /// How often it had its task run to see whether that looks after them.
    asked: u8,
}

/// More often than this one does not ask: its earlier waiters may wait for long, and then say themselves that they have gone.
const ASKED_MAX: u8 = 4;

impl WaitQueue {
    /// Completes with what `attempt` gives. That is tried while `room` is for more than those before; it may be in vain, and the place
    /// is kept then.
    pub(crate) async fn wait<T>(
        &self,
        room: impl Fn() -> usize,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> T {
        let place = QueuePosition::take(self, room);
        let mut yielding = YieldState::default();
        poll_fn(|task| {
            // Asleep before the look: whoever makes room afterwards wakes it.
            let before = place.sleep(task.waker());
            let goes = before < (place.room)() && place.may_pass(&mut yielding, task.waker());
            let value = if goes { attempt() } else { None };
            value.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Whether nobody waits: else whoever comes goes behind.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.load(Ordering::SeqCst) == 0
    }

    /// There is room for so many: those may go.
    pub(crate) fn admit(&self, room: usize) {
        if self.is_empty() {
            return;
        }
        let woken = self.state.lock().wake(room);
        woken.into_iter().for_each(Waker::wake);
    }
}

impl State {
    /// Takes those for whom there is room out of those who sleep.
    fn wake(&mut self, room: usize) -> Vec<Waker> {
        let mut woken = Vec::new();
        let beyond = self.waiting.get(room).map(|waiting| waiting.number);
        while let Some(number) = self.asleep.first().copied()
            && beyond.is_none_or(|beyond| number < beyond)
        {
            self.asleep.pop_first();
            woken.extend(self.waiting[self.before(number)].task.clone());
        }
        woken
    }

    /// How many came before.
    fn before(&self, number: u64) -> usize {
        self.waiting.partition_point(|other| other.number < number)
    }
}

/// A place in the line.
struct QueuePosition<'a, R: Fn() -> usize> {
    line: &'a WaitQueue,
    number: u64,
    room: R,
}

impl<'a, R: Fn() -> usize> QueuePosition<'a, R> {
    fn take(line: &'a WaitQueue, room: R) -> Self {
        let mut state = line.state.lock();
        state.last += 1;
        let number = state.last;
        state.waiting.push_back(QueuedWaiter { number, task: None, looks: 0 });
        line.waiting.store(state.waiting.len(), Ordering::SeqCst);
        drop(state);
        Self { line, number, room }
    }

    /// Asks to be woken; gives how many are before it.
    fn sleep(&self, task: &Waker) -> usize {
        let mut state = self.line.state.lock();
        state.asleep.insert(self.number);
        let before = state.before(self.number);
        let own = &mut state.waiting[before];
        own.looks += 1;
        match &mut own.task {
            Some(known) => known.clone_from(task),
            unknown => *unknown = Some(task.clone()),
        }
        before
    }

    /// Whoever tells two things at once tells them in that order: one behind others of its own task lets them go first. When the task has run
    /// since and looked after none of them, it waits for this one alone.
    fn may_pass(&self, yielding: &mut YieldState, task: &Waker) -> bool {
        let earlier = self.earlier(task);
        if earlier.0 == 0 || yielding.earlier.replace(earlier) == Some(earlier) {
            return true;
        }
        if yielding.asked < ASKED_MAX {
            yielding.asked += 1;
            // There may be no other reason for it to run again.
            task.wake_by_ref();
        }
        false
    }

    fn earlier(&self, task: &Waker) -> EarlierWaiters {
        let state = self.line.state.lock();
        let before = state.waiting.iter().take(state.before(self.number));
        let own = before.filter(|other| other.task.as_ref().is_some_and(|other| other.will_wake(task)));
        own.fold(EarlierWaiters(0, 0), |EarlierWaiters(count, looks), elder| {
            EarlierWaiters(count + 1, looks + elder.looks)
        })
    }
}

impl<R: Fn() -> usize> Drop for QueuePosition<'_, R> {
    fn drop(&mut self) {
        let mut state = self.line.state.lock();
        state.asleep.remove(&self.number);
        let before = state.before(self.number);
        let left = state.waiting.remove(before);
        self.line.waiting.store(state.waiting.len(), Ordering::SeqCst);
        drop(state);
        // What it knew of its task goes without the lock.
        drop(left);
        if !self.line.is_empty() {
            self.line.admit((self.room)());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::Future;

    use super::*;
    use crate::actor::Parked;

    /// Room that one message takes each.
    #[derive(Default)]
    struct Room {
        line: WaitQueue,
        left: Cell<usize>,
    }

    impl Room {
        fn enter(&self, name: u8) -> impl Future<Output = u8> {
            let attempt = move || {
                self.left.set(self.left.get().checked_sub(1)?);
                Some(name)
            };
            self.line.wait(|| self.left.get(), attempt)
        }

        fn make(&self, more: usize) {
            self.left.set(self.left.get() + more);
            self.line.admit(self.left.get());
        }
    }

    #[test]
    fn whoever_came_first_goes_first_and_one_that_leaves_passes_it_on() {
        let room = Room::default();
        let enter = |name| Parked::new(room.enter(name));
        let (mut first, mut second, mut third) = (enter(1), enter(2), enter(3));
        for waiting in [&mut first, &mut second, &mut third] {
            assert!(waiting.poll().is_pending());
        }
        room.make(1);
        assert!(first.is_woken() && !second.is_woken());
        assert!(third.poll().is_pending(), "what there is is for another");
        assert!(enter(4).poll().is_pending(), "as it is for whoever comes");
        drop(first);
        assert!(second.is_woken() && !third.is_woken());
        assert_eq!(second.poll(), Poll::Ready(2));
        drop((second, third));
        assert!(room.line.is_empty());
    }

    #[test]
    fn one_whose_task_does_not_run_holds_up_nobody_but_his_own() {
        let room = Room::default();
        let (mut stuck, mut next, mut last) =
            (Parked::new(room.enter(1)), Parked::new(room.enter(2)), Parked::new(room.enter(3)));
        assert!(stuck.poll().is_pending() && next.poll().is_pending() && last.poll().is_pending());
        room.make(2);
        assert_eq!(next.poll(), Poll::Ready(2));
        drop(next);
        assert!(!last.is_woken(), "its place is kept for the first one");
        assert!(last.poll().is_pending());
        room.make(1);
        assert!(last.is_woken());
        assert_eq!(last.poll(), Poll::Ready(3));
        assert_eq!(stuck.poll(), Poll::Ready(1));
    }

    #[test]
    fn two_of_one_task_go_in_the_order_in_which_they_came() {
        let room = Room::default();
        let (mut first, mut second) = (Box::pin(room.enter(1)), Box::pin(room.enter(2)));
        let mut both = Parked::new(poll_fn(|task| {
            // The other way round once they wait, as whoever polls many futures may.
            let entered = room.line.is_empty().then(|| first.as_mut().poll(task));
            let second = second.as_mut().poll(task);
            Poll::Ready((entered.unwrap_or_else(|| first.as_mut().poll(task)), second))
        }));
        assert_eq!(both.poll(), Poll::Ready((Poll::Pending, Poll::Pending)));
        room.make(2);
        assert_eq!(both.poll(), Poll::Ready((Poll::Ready(1), Poll::Pending)));
    }

    #[test]
    fn one_for_which_its_task_waits_alone_goes_past_those_that_rest() {
        let room = Room::default();
        let (mut resting, mut awaited) = (Box::pin(room.enter(1)), Box::pin(room.enter(2)));
        let mut rests = false;
        let mut task = Parked::new(poll_fn(|task| {
            if !std::mem::replace(&mut rests, true) {
                assert!(resting.as_mut().poll(task).is_pending());
            }
            awaited.as_mut().poll(task)
        }));
        assert!(task.poll().is_pending());
        room.make(2);
        assert!(task.is_woken() && task.poll().is_pending(), "the other one may have its turn yet");
        assert!(task.is_woken(), "nobody else would say any more");
        assert_eq!(task.poll(), Poll::Ready(2));
    }

    #[test]
    fn one_goes_past_those_that_its_task_looked_after_and_does_no_longer() {
        let room = Room::default();
        let (mut first, mut second) = (Box::pin(room.enter(1)), Box::pin(room.enter(2)));
        let mut runs = 0;
        let mut task = Parked::new(poll_fn(|task| {
            runs += 1;
            let second = second.as_mut().poll(task);
            // The first one finds no room when it has its turn, and is left alone afterwards.
            if runs < 4 {
                let left = room.left.replace(0);
                assert!(first.as_mut().poll(task).is_pending());
                room.left.set(left);
            }
            second
        }));
        assert!(task.poll().is_pending());
        room.make(2);
        let mut polls = 0;
        while task.is_woken() {
            polls += 1;
            if task.poll() == Poll::Ready(2) {
                return assert!(polls < 6);
            }
        }
        panic!("nobody lets it run any more");
    }

    #[test]
    fn one_that_finds_no_room_keeps_its_place() {
        let room = Room::default();
        let (mut first, mut second) = (Parked::new(room.enter(1)), Parked::new(room.enter(2)));
        assert!(first.poll().is_pending() && second.poll().is_pending());
        room.make(1);
        room.left.set(0);
        assert!(first.poll().is_pending(), "somebody who need not wait took it");
        room.make(1);
        assert!(first.is_woken() && !second.is_woken());
        assert_eq!(first.poll(), Poll::Ready(1));
    }
}
