//! The sender's side of flow control: the windows that the mailboxes of one peer's actors have granted.
//!
//! A window bounds what is on the way to an actor and waits there, in messages and bytes; a message of any size goes while there is
//! room for both. The receiving end's view is the mailbox's window accounts. Both end with their link: over another one the windows are as announced.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::task::Poll;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_transport::LinkError;
use synod_wire::{Grant, INITIAL_BYTES, Load};

use super::wait_queue::WaitQueue;
use crate::links::quarantine::Quarantine;
use crate::links::send_error::LinkSendError;

/// How many windows are kept before those that nobody uses are looked for.
const PRUNE_THRESHOLD: usize = 1 << 12;

/// The window of one actor, shared by all references to it.
#[derive(Debug)]
pub(crate) struct Flow {
    /// What was sent and is not known to have left the actor's mailbox.
    outstanding: AtomicU64,
    window: AtomicU64,
    /// The window before the mailbox's first word; `None` at a node that grants no credit.
    initial: Option<Load>,
    quarantine: Quarantine,
    state: AtomicU8,
    line: WaitQueue,
}

/// Why nothing may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FlowRefusal {
    /// The window is used up.
    Exhausted,
    /// The actor has stopped.
    Gone,
    /// The link has ended.
    Lost,
}

impl From<FlowRefusal> for LinkSendError {
    fn from(shut: FlowRefusal) -> Self {
        match shut {
            FlowRefusal::Exhausted => Self::Exhausted,
            FlowRefusal::Gone => Self::Gone,
            FlowRefusal::Lost => Self::Closed,
        }
    }
}

const OPEN: u8 = 0;
const GONE: u8 = 1;
const LOST: u8 = 2;

impl Flow {
    fn new(initial: Option<Load>, quarantine: Quarantine) -> Self {
        let window = initial.unwrap_or(Load { messages: u32::MAX, blocks: u32::MAX });
        Self {
            outstanding: AtomicU64::new(0),
            window: AtomicU64::new(window.packed()),
            initial,
            quarantine,
            state: AtomicU8::new(OPEN),
            line: WaitQueue::default(),
        }
    }

    /// Whether one more message may be sent by somebody who has not waited for it.
    pub(crate) fn admits(&self) -> Result<(), FlowRefusal> {
        self.has_room()?;
        if self.line.is_empty() { Ok(()) } else { Err(FlowRefusal::Exhausted) }
    }

    /// Completes as soon as one more message may be sent, in the order of those who wait, with what `send` gives. It fails as
    /// [`FlowRefusal`] says, and may be called in vain.
    pub(crate) async fn wait<T>(&self, mut send: impl FnMut() -> Option<T>) -> Result<T, FlowRefusal> {
        let attempt = || match self.has_room() {
            Ok(()) => send().map(Ok),
            Err(FlowRefusal::Exhausted) => None,
            Err(shut) => Some(Err(shut)),
        };
        self.line.wait(|| self.room(), attempt).await
    }

    /// Sends as soon as the window and the link have room, in the order of those who wait for the actor: whoever comes goes behind. `room`
    /// waits for the link, which `send` has found full.
    pub(crate) async fn send<'a, T>(
        &self,
        room: impl Fn() -> BoxFuture<'a, Result<(), LinkError>>,
        mut send: impl FnMut() -> Result<T, LinkSendError>,
    ) -> Result<T, LinkSendError> {
        let (full, parked) = (AtomicBool::new(false), AtomicBool::new(false));
        let attempt = || {
            if parked.load(Ordering::Relaxed) {
                return None;
            }
            let sent = send();
            let is_full = matches!(sent, Err(LinkSendError::Full));
            full.store(is_full, Ordering::Relaxed);
            (!is_full).then_some(sent)
        };
        let mut waiting = pin!(self.wait(attempt));
        let mut link: Option<BoxFuture<'a, Result<(), LinkError>>> = None;
        poll_fn(|task| {
            loop {
                // Before another attempt: one that fails gives back what it counted, which wakes whoever waits for the window.
                let carried = link.as_mut().map_or(Poll::Ready(Ok(())), |link| link.as_mut().poll(task));
                if let Poll::Ready(Err(_)) = carried {
                    return Poll::Ready(Err(LinkSendError::Closed));
                }
                // One that waits for the link is seen to wait before the actor all the same.
                parked.store(carried.is_pending(), Ordering::Relaxed);
                full.store(false, Ordering::Relaxed);
                if let Poll::Ready(sent) = waiting.as_mut().poll(task) {
                    return Poll::Ready(sent.unwrap_or_else(|shut| Err(shut.into())));
                }
                if carried.is_pending() {
                    return Poll::Pending;
                }
                link = None;
                if !full.load(Ordering::Relaxed) {
                    return Poll::Pending;
                }
                link = Some(room());
            }
        })
        .await
    }

    /// Counts a message before anybody can have received it.
    pub(crate) fn charge(&self, load: Load) {
        if self.initial.is_some() {
            self.outstanding.fetch_add(load.packed(), Ordering::SeqCst);
        }
    }

    /// Takes back what was counted and did not leave, or was not taken; `false` when there was less, which no honest peer says.
    pub(crate) fn release(&self, load: Load) -> bool {
        let less = |packed| {
            let outstanding = Load::unpacked(packed);
            load.is_within(outstanding).then(|| (outstanding - load).packed())
        };
        let released = self.outstanding.try_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok();
        if released {
            self.admit();
        }
        released
    }

    fn resize(&self, window: Load) {
        self.window.store(window.packed(), Ordering::SeqCst);
        self.admit();
    }

    fn shut(&self, state: u8) {
        self.state.store(state, Ordering::SeqCst);
        self.admit();
    }

    /// Lets as many try as may be sent: one message that leaves may make room for many, and there may be no other word for long.
    fn admit(&self) {
        if !self.line.is_empty() {
            self.line.admit(self.room());
        }
    }

    fn has_room(&self) -> Result<(), FlowRefusal> {
        match self.state.load(Ordering::SeqCst) {
            OPEN => {}
            GONE => return Err(FlowRefusal::Gone),
            _ => return Err(FlowRefusal::Lost),
        }
        let (window, outstanding) = self.loads();
        if window.has_room_beside(outstanding) { Ok(()) } else { Err(FlowRefusal::Exhausted) }
    }

    /// How many may try: all when there is nothing to wait for any longer.
    fn room(&self) -> usize {
        let (window, outstanding) = self.loads();
        match self.has_room() {
            Ok(()) => (window - outstanding).messages as usize,
            Err(FlowRefusal::Exhausted) => 0,
            Err(FlowRefusal::Gone | FlowRefusal::Lost) => usize::MAX,
        }
    }

    fn loads(&self) -> (Load, Load) {
        let outstanding = Load::unpacked(self.outstanding.load(Ordering::SeqCst));
        (Load::unpacked(self.window.load(Ordering::SeqCst)), outstanding)
    }

    /// Whether the mailbox's side, if it knows of this window at all, believes it to be as announced.
    fn is_as_announced(&self) -> bool {
        let fresh = self.initial.is_none_or(|initial| self.window.load(Ordering::SeqCst) == initial.packed());
        fresh && self.outstanding.load(Ordering::SeqCst) == 0
    }
}

/// The windows of all actors of one peer.
#[derive(Default)]
pub(crate) struct Flows {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    by_target: BTreeMap<u64, Arc<Flow>>,
    prune_threshold: usize,
    closed: bool,
    quarantined: bool,
}

impl Flows {
    /// The window of an actor, at first of so many messages, for an interface to which `quarantine` means this.
    pub(crate) fn open(&self, target: u64, announced: Option<u32>, quarantine: Quarantine) -> Arc<Flow> {
        let initial = announced.map(|messages| Load::window(messages.max(1), INITIAL_BYTES));
        let mut state = self.state.lock();
        if state.closed || (state.quarantined && quarantine == Quarantine::Holds) {
            let lost = Flow::new(initial, quarantine);
            lost.shut(LOST);
            return Arc::new(lost);
        }
        if let Some(flow) = state.by_target.get(&target) {
            return flow.clone();
        }
        if state.by_target.len() >= state.prune_threshold.max(PRUNE_THRESHOLD) {
            // Those that the peer has forgotten and nobody here refers to. What is sent to them later begins anew at both ends.
            state.by_target.retain(|_, flow| Arc::strong_count(flow) > 1 || !flow.is_as_announced());
            state.prune_threshold = 2 * state.by_target.len();
        }
        let flow = Arc::new(Flow::new(initial, quarantine));
        state.by_target.insert(target, flow.clone());
        flow
    }

    /// The word of an actor's mailbox; `false` when it says what cannot be.
    pub(crate) fn hear(&self, target: u64, spent: Load, grant: Grant) -> bool {
        let flow = {
            let mut state = self.state.lock();
            match grant {
                Grant::Gone => state.by_target.remove(&target),
                Grant::Same | Grant::Window(_) | Grant::Initial => state.by_target.get(&target).cloned(),
            }
        };
        // Of one that was forgotten because nothing was outstanding, there is nothing to say.
        let Some(flow) = flow else {
            return spent == Load::default() || grant == Grant::Gone || self.is_closed();
        };
        let understood = flow.release(spent);
        match grant {
            Grant::Same => {}
            Grant::Window(window) => flow.resize(window),
            Grant::Initial => {
                if let Some(initial) = flow.initial {
                    flow.resize(initial);
                }
            }
            Grant::Gone => flow.shut(GONE),
        }
        understood || grant == Grant::Gone
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// The link has ended, or the peer is about to close it. Senders have to look for another.
    pub(crate) fn close(&self) {
        let all = {
            let mut state = self.state.lock();
            state.closed = true;
            std::mem::take(&mut state.by_target)
        };
        for flow in all.into_values() {
            flow.shut(LOST);
        }
    }

    /// The peer is in quarantine: whoever waits hears of it, but for those whom it spares.
    pub(crate) fn hold(&self) {
        let held: Vec<_> = {
            let mut state = self.state.lock();
            state.quarantined = true;
            state.by_target.extract_if(.., |_, flow| flow.quarantine == Quarantine::Holds).collect()
        };
        for (_, flow) in held {
            flow.shut(LOST);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use futures_util::FutureExt;
    use tokio::sync::Notify;

    use super::*;
    use crate::actor::Parked;

    const ONE: Load = Load::of(10);

    fn charged(flows: &Flows, messages: usize) -> Arc<Flow> {
        let flow = flows.open(7, Some(2), Quarantine::Holds);
        (0..messages).for_each(|_| flow.charge(ONE));
        flow
    }

    #[test]
    fn a_used_up_window_opens_with_the_word_of_the_feed_for_whoever_waits_first() {
        let flows = Flows::default();
        let flow = charged(&flows, 2);
        assert_eq!(flow.admits(), Err(FlowRefusal::Exhausted));
        let mut waiting = Box::pin(flow.wait(|| {
            flow.charge(ONE);
            Some("sent")
        }));
        assert_eq!((&mut waiting).now_or_never(), None);
        assert!(flows.hear(7, ONE, Grant::Same));
        assert_eq!(flow.admits(), Err(FlowRefusal::Exhausted), "who waits goes before who comes");
        assert_eq!((&mut waiting).now_or_never(), Some(Ok("sent")));
        drop(waiting);
        assert_eq!(flow.admits(), Err(FlowRefusal::Exhausted));
        assert!(flows.hear(7, Load::default(), Grant::Window(Load::window(3, 1 << 20))));
        assert_eq!(flow.admits(), Ok(()));
    }

    #[test]
    fn whoever_waits_for_the_link_keeps_his_place_before_the_actor() {
        let flow = Flows::default().open(7, Some(10), Quarantine::Holds);
        let (has_room, told) = (AtomicBool::new(false), Notify::new());
        let room = || told.notified().map(Ok).boxed();
        let send = || if has_room.load(Ordering::Relaxed) { Ok("sent") } else { Err(LinkSendError::Full) };
        let mut waiting = Parked::new(flow.send(room, send));
        assert!(waiting.poll().is_pending());
        assert_eq!(flow.admits(), Err(FlowRefusal::Exhausted), "who comes later goes behind");
        told.notify_one();
        assert!(waiting.is_woken() && waiting.poll().is_pending(), "another lane's message was quicker");
        has_room.store(true, Ordering::Relaxed);
        told.notify_one();
        assert!(matches!(waiting.poll(), Poll::Ready(Ok("sent"))));
        assert_eq!(flow.admits(), Ok(()));
    }

    #[test]
    fn a_large_message_that_was_handled_makes_room_for_all_who_fit() {
        let flows = Flows::default();
        let flow = flows.open(7, Some(10), Quarantine::Holds);
        let large = Load::of(INITIAL_BYTES);
        flow.charge(large);
        let send = || {
            flow.charge(ONE);
            Some(())
        };
        let mut waiting: Vec<_> = (0..5).map(|_| Parked::new(flow.wait(send))).collect();
        assert!(waiting.iter_mut().all(|waiting| waiting.poll().is_pending()));
        assert!(flows.hear(7, large, Grant::Same));
        let woken = waiting.iter().filter(|waiting| waiting.is_woken()).count();
        assert_eq!(woken, 5, "nobody will say anything more of so empty a window");
        assert!(waiting.iter_mut().all(|waiting| waiting.poll() == Poll::Ready(Ok(()))));
    }

    #[test]
    fn whoever_comes_goes_behind_whoever_was_told_and_has_not_run_yet() {
        let flows = Flows::default();
        let flow = charged(&flows, 2);
        let send = || {
            flow.charge(ONE);
            Some(())
        };
        let (mut first, mut second) = (Parked::new(flow.wait(send)), Parked::new(flow.wait(send)));
        assert!(first.poll().is_pending());
        assert!(flows.hear(7, ONE, Grant::Same));
        assert!(second.poll().is_pending(), "the room is for another");
        assert_eq!(first.poll(), Poll::Ready(Ok(())));
        assert!(second.poll().is_pending());
        assert!(flows.hear(7, ONE, Grant::Same));
        assert!(second.is_woken());
        assert_eq!(second.poll(), Poll::Ready(Ok(())));
    }

    #[test]
    fn what_does_not_leave_leaves_its_room_to_whoever_waits_behind() {
        let flows = Flows::default();
        let flow = charged(&flows, 2);
        let mut failing = Parked::new(flow.wait(|| Some("too large")));
        let mut behind = Parked::new(flow.wait(|| Some("sent")));
        assert!(failing.poll().is_pending() && behind.poll().is_pending());
        assert!(flows.hear(7, ONE, Grant::Same));
        assert_eq!(failing.poll(), Poll::Ready(Ok("too large")));
        drop(failing);
        assert!(behind.is_woken());
        assert_eq!(behind.poll(), Poll::Ready(Ok("sent")));
    }

    #[test]
    fn the_end_of_the_actor_and_of_the_link_are_told_to_those_who_wait() {
        for (shut, end) in [(FlowRefusal::Gone, None), (FlowRefusal::Lost, Some(()))] {
            let flows = Flows::default();
            let flow = charged(&flows, 2);
            let mut waiting = Box::pin(flow.wait(|| Some(())));
            assert_eq!((&mut waiting).now_or_never(), None);
            match end {
                None => assert!(flows.hear(7, Load::default(), Grant::Gone)),
                Some(()) => flows.close(),
            }
            assert_eq!((&mut waiting).now_or_never(), Some(Err(shut)));
            assert_eq!(flow.admits(), Err(shut));
        }
    }

    #[test]
    fn quarantine_ends_the_windows_that_it_does_not_spare() {
        let flows = Flows::default();
        let (held, spared) =
            (flows.open(7, None, Quarantine::Holds), flows.open(8, None, Quarantine::Spares));
        flows.hold();
        assert_eq!((held.admits(), spared.admits()), (Err(FlowRefusal::Lost), Ok(())));
        assert_eq!(flows.open(9, None, Quarantine::Holds).admits(), Err(FlowRefusal::Lost));
        assert_eq!(flows.open(10, None, Quarantine::Spares).admits(), Ok(()));
        flows.close();
        assert_eq!(spared.admits(), Err(FlowRefusal::Lost));
    }

    #[test]
    fn a_word_of_more_than_was_sent_is_not_believed() {
        let flows = Flows::default();
        let flow = charged(&flows, 1);
        assert!(!flows.hear(7, ONE + ONE, Grant::Same));
        assert!(!flows.hear(8, ONE, Grant::Same), "nothing was sent there");
        flow.charge(ONE);
        assert_eq!(flow.admits(), Err(FlowRefusal::Exhausted));
        let free = flows.open(9, None, Quarantine::Holds);
        (0..10).for_each(|_| free.charge(ONE));
        assert_eq!(free.admits(), Ok(()), "its node grants no credit, and so needs none");
    }

    #[test]
    fn what_nobody_uses_and_the_peer_has_forgotten_is_forgotten() {
        let flows = Flows::default();
        let held = flows.open(0, Some(2), Quarantine::Holds);
        flows.open(1, Some(2), Quarantine::Holds).charge(ONE);
        for target in 2..3 * PRUNE_THRESHOLD as u64 {
            let flow = flows.open(target, Some(2), Quarantine::Holds);
            flow.charge(ONE);
            assert!(flows.hear(target, ONE, Grant::Initial));
        }
        let state = flows.state.lock();
        assert!(state.by_target.len() < PRUNE_THRESHOLD + 10, "{}", state.by_target.len());
        assert!(Arc::ptr_eq(&state.by_target[&0], &held), "a reference is there");
        assert!(state.by_target.contains_key(&1), "something is on its way");
    }
}
