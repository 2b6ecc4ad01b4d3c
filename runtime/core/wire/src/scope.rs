//! The context of a synchronous call: the node, the frame and the refusals during a decode, the large byte field that is being written,
//! the new actor during a restart, the spare one and the waiter during a poll, the sampled span that the thread is in, the rules and the mark of its request,
//! its note for the watchdog, and the time that its handlers have used.
//!
//! The one thread-local of the workspace. It is set by a guard for the length of one call and restored when the guard goes,
//! also on a panic.

use std::any::Any;
use std::cell::RefCell;
use std::mem;
use std::num::NonZeroU64;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

thread_local! {
    static SCOPE: RefCell<CallScope> =
        const { RefCell::new(CallScope { node: None, frame: None, refusals: DecodeRefusals::NONE, may_have_ignored: false, spells_numbers: false, is_storing: false, expectations: None, successor: None, spare: None, waiter: None, trace: None, work: None, rules: None, request: None, writes: 0, turn: None }) };
}

struct CallScope {
    node: Option<AnyNode>,
    frame: Option<Bytes>,
    refusals: DecodeRefusals,
    may_have_ignored: bool,
    spells_numbers: bool,
    is_storing: bool,
    expectations: Option<Vec<String>>,
    successor: Option<Box<dyn Any>>,
    spare: Option<Box<dyn Any>>,
    waiter: Option<AnyWaiter>,
    trace: Option<TraceIds>,
    work: Option<Box<dyn Any>>,
    rules: Option<Box<dyn Any + Send>>,
    request: Option<AnyRequest>,
    writes: u64,
    turn: Option<Rc<dyn Any>>,
}

/// The mark of an HTTP request.
pub type AnyRequest = Arc<dyn Any + Send + Sync>;

/// The mark of the request that this thread polls.
#[inline]
pub fn request() -> Option<AnyRequest> {
    SCOPE.try_with(|scope| scope.try_borrow().ok()?.request.clone()).ok()?
}

/// Sets that mark, and gives the previous one.
pub fn replace_request(request: Option<AnyRequest>) -> Option<AnyRequest> {
    SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.request, request))
}

/// Counts a call of this thread that may change something.
#[inline]
pub fn count_write() {
    let _ending = SCOPE.try_with(|scope| scope.try_borrow_mut().map(|mut it| it.writes += 1));
}

/// The number of such calls that this thread has begun. It shows whether a handler has told or published.
pub fn writes_begun() -> u64 {
    SCOPE.with_borrow(|scope| scope.writes)
}

/// The thread's account of its handlers' time. A thread that is ending gets an empty one.
#[inline]
pub fn thread_turn<T: Any + Default>() -> Rc<T> {
    let turn =
        SCOPE.try_with(|scope| scope.borrow_mut().turn.get_or_insert_with(|| Rc::<T>::default()).clone());
    turn.ok().and_then(|turn| turn.downcast().ok()).unwrap_or_default()
}

/// Sets that account, and gives the previous one. Each simulated process has its own.
pub fn replace_thread_turn(turn: Option<Rc<dyn Any>>) -> Option<Rc<dyn Any>> {
    SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.turn, turn))
}

/// Calls `access` with the place where this thread notes its work for the watchdog. `access` must not use the scope.
pub fn with_work_slot<T>(access: impl FnOnce(&mut Option<Box<dyn Any>>) -> T) -> T {
    SCOPE.with_borrow_mut(|scope| access(&mut scope.work))
}

/// Calls `access` with the rules of the request that this thread polls. `access` must not use the scope.
pub fn with_rules_slot<T>(access: impl FnOnce(&mut Option<Box<dyn Any + Send>>) -> Option<T>) -> Option<T> {
    SCOPE.try_with(|scope| access(&mut scope.try_borrow_mut().ok()?.rules)).ok()?
}

/// Notes that a decode takes a value without its type, as it does for an unknown field.
pub(crate) fn note_untyped() {
    let _ending = SCOPE.try_with(|scope| scope.try_borrow_mut().map(|mut it| it.may_have_ignored = true));
}

/// Whether that has happened since the last [`DecodeRefusals::enter`].
pub fn may_have_ignored() -> bool {
    SCOPE.with_borrow(|scope| scope.may_have_ignored)
}

/// Whether numbers of `serde_json` are written and read as the maps that hold their digits.
pub(crate) fn spells_numbers() -> bool {
    SCOPE.try_with(|scope| scope.try_borrow().is_ok_and(|it| it.spells_numbers)).unwrap_or(false)
}

/// Sets that, and gives the previous setting.
pub(crate) fn replace_spells_numbers(spells: bool) -> bool {
    SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.spells_numbers, spells))
}

/// Whether the value that is being encoded will be stored.
pub fn is_storing() -> bool {
    SCOPE.try_with(|scope| scope.try_borrow().is_ok_and(|it| it.is_storing)).unwrap_or(false)
}

/// Calls `encode` for a value that will be stored. A part that lives only in memory, such as a stream, then refuses.
pub fn storing<R>(encode: impl FnOnce() -> R) -> R {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            SCOPE.with_borrow_mut(|scope| scope.is_storing = self.0);
        }
    }
    let _restore = Restore(SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.is_storing, true)));
    encode()
}

/// Sets the list of what a decode has expected in place of a probe, and gives the previous one.
pub(crate) fn replace_expectations(list: Option<Vec<String>>) -> Option<Vec<String>> {
    SCOPE.try_with(|scope| mem::replace(&mut scope.try_borrow_mut().ok()?.expectations, list)).ok()?
}

/// The ids of a trace and of a span in it.
pub(crate) type TraceIds = ([u8; 16], NonZeroU64);

/// The node that decodes, whose type its references know.
pub type AnyNode = Arc<dyn Any + Send + Sync>;

/// A byte field that is a smaller part of what arrived with it is copied: a slice would keep all of it in memory, and count as itself.
const SHARE_MIN: usize = 8;

/// Puts a node and a frame around a call, moving the node in and out so that no reference is counted.
pub struct DecodeGuard<'a> {
    node: &'a mut Option<AnyNode>,
    outer_frame: Option<Bytes>,
}

impl<'a> DecodeGuard<'a> {
    pub fn enter(node: &'a mut Option<AnyNode>, frame: Option<Bytes>) -> Self {
        SCOPE.with_borrow_mut(|scope| {
            mem::swap(&mut scope.node, node);
            Self { node, outer_frame: mem::replace(&mut scope.frame, frame) }
        })
    }
}

impl Drop for DecodeGuard<'_> {
    fn drop(&mut self) {
        let _frame = SCOPE.with_borrow_mut(|scope| {
            mem::swap(&mut scope.node, self.node);
            mem::replace(&mut scope.frame, self.outer_frame.take())
        });
    }
}

/// Values that a decode refuses although their type accepts them.
#[derive(Clone, Copy)]
pub struct DecodeRefusals {
    /// A `#[caller]`, because a client may have written the bytes.
    pub callers: bool,
    /// A text as a numeric key, and an array as a slice. JSON needs both, and release 8216cee reads neither.
    pub json_forms: bool,
}

impl DecodeRefusals {
    pub const NONE: Self = Self { callers: false, json_forms: false };
    pub const CALLERS: Self = Self { callers: true, ..Self::NONE };

    pub fn current() -> Self {
        SCOPE.with_borrow(|scope| scope.refusals)
    }

    pub fn during<T>(self, decode: impl FnOnce() -> T) -> T {
        let _guard = self.enter();
        decode()
    }

    pub fn enter(self) -> RefusalsGuard {
        RefusalsGuard(SCOPE.with_borrow_mut(|scope| {
            scope.may_have_ignored = false;
            mem::replace(&mut scope.refusals, self)
        }))
    }
}

/// Restores the earlier refusals.
pub struct RefusalsGuard(DecodeRefusals);

impl Drop for RefusalsGuard {
    fn drop(&mut self) {
        SCOPE.with_borrow_mut(|scope| scope.refusals = self.0);
    }
}

/// The node to which a reference decoded here belongs.
pub fn node<N: Any + Send + Sync>() -> Option<Arc<N>> {
    SCOPE.with_borrow(|scope| scope.node.clone())?.downcast().ok()
}

/// The sampled span that this thread is in. A destructor may send while its thread ends, or while the scope is changed.
#[inline]
pub fn trace() -> Option<TraceIds> {
    SCOPE.try_with(|scope| scope.try_borrow().ok()?.trace).ok()?
}

/// Sets that span, and gives the previous one.
pub fn replace_trace(ids: Option<TraceIds>) -> Option<TraceIds> {
    SCOPE.try_with(|scope| mem::replace(&mut scope.try_borrow_mut().ok()?.trace, ids)).ok()?
}

/// The part of the frame that is `bytes`, without a copy; `None` when they are not of the frame, or too small a part of it.
pub(crate) fn slice_of_frame(bytes: &[u8]) -> Option<Bytes> {
    SCOPE.with_borrow(|scope| {
        let frame = scope.frame.as_ref().filter(|frame| bytes.len() * SHARE_MIN >= frame.len())?;
        let inside = frame.as_ptr_range();
        let part = bytes.as_ptr_range();
        (inside.start <= part.start && part.end <= inside.end).then(|| frame.slice_ref(bytes))
    })
}

/// Sets the spare instance of the actor that this thread polls, and gives the previous one.
pub fn replace_spare(spare: Option<Box<dyn Any>>) -> Option<Box<dyn Any>> {
    SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.spare, spare))
}

/// Whether the actor that this thread polls has its spare instance.
pub fn has_spare() -> bool {
    SCOPE.with_borrow(|scope| scope.spare.is_some())
}

/// An actor or a load in the wait-for graph.
pub type AnyWaiter = Arc<dyn Any + Send + Sync>;

/// The waiter that this thread polls.
#[inline]
pub fn waiter() -> Option<AnyWaiter> {
    SCOPE.try_with(|scope| scope.try_borrow().ok()?.waiter.clone()).ok()?
}

/// Sets that waiter, and gives the previous one.
pub fn replace_waiter(waiter: Option<AnyWaiter>) -> Option<AnyWaiter> {
    SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.waiter, waiter))
}

/// Calls `restart` with the new actor at hand for [`take_successor`].
pub fn with_successor<A: 'static, R>(successor: A, restart: impl FnOnce() -> R) -> R {
    struct Restore(Option<Box<dyn Any>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            let _unused = SCOPE.with_borrow_mut(|scope| mem::replace(&mut scope.successor, self.0.take()));
        }
    }
    let outer = SCOPE.with_borrow_mut(|scope| scope.successor.replace(Box::new(successor)));
    let _restore = Restore(outer);
    restart()
}

/// The actor that takes the place of one that panicked. For `#[derive(Remote)]`; `None` outside a restart.
#[doc(hidden)]
#[must_use]
pub fn take_successor<A: 'static>() -> Option<A> {
    let successor = SCOPE.with_borrow_mut(|scope| scope.successor.take())?;
    match successor.downcast::<A>() {
        Ok(successor) => Some(*successor),
        Err(other) => {
            SCOPE.with_borrow_mut(|scope| scope.successor = Some(other));
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_field_does_not_keep_what_arrived_with_it() {
        let arrived = Bytes::from(vec![7; 64 << 10]);
        let mut nobody = None;
        let _guard = DecodeGuard::enter(&mut nobody, Some(arrived.clone()));
        assert!(slice_of_frame(&arrived[..8 << 10]).is_some());
        assert!(slice_of_frame(&arrived[1..8 << 10]).is_none());
    }

    #[test]
    fn a_successor_is_for_its_own_type_and_for_the_length_of_the_restart() {
        with_successor(5_u8, || {
            assert_eq!(take_successor::<u16>(), None);
            assert_eq!(take_successor::<u8>(), Some(5));
            assert_eq!(take_successor::<u8>(), None);
        });
        with_successor(5_u8, || {});
        assert_eq!(take_successor::<u8>(), None);
        let caught = std::panic::catch_unwind(|| with_successor(5_u8, || panic!("in the restart")));
        assert!(caught.is_err());
        assert_eq!(take_successor::<u8>(), None);
    }
}
