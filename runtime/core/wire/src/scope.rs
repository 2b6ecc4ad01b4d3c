//! The context of one encode or decode on this thread. serde has no way to pass it to the parts of a value.
//!
//! A guard sets each part for the length of one synchronous call, and restores it afterwards, also on a panic.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::mem;
use std::sync::Arc;

use bytes::Bytes;

thread_local! {
    static SOURCE: RefCell<DecodeSource> = const { RefCell::new(DecodeSource { node: None, frame: None }) };
    static REFUSALS: Cell<DecodeRefusals> = const { Cell::new(DecodeRefusals::NONE) };
    static MAY_HAVE_IGNORED: Cell<bool> = const { Cell::new(false) };
    static SPELLS_NUMBERS: Cell<bool> = const { Cell::new(false) };
    static IS_STORING: Cell<bool> = const { Cell::new(false) };
    static EXPECTATIONS: Cell<Option<Vec<String>>> = const { Cell::new(None) };
}

/// Where the bytes of a decode have arrived.
struct DecodeSource {
    node: Option<AnyNode>,
    frame: Option<Bytes>,
}

/// Notes that a decode takes a value without its type, as it does for an unknown field.
pub(crate) fn note_untyped() {
    MAY_HAVE_IGNORED.set(true);
}

/// Whether a decode has taken a value without its type since the last [`DecodeRefusals::enter`].
pub fn may_have_ignored() -> bool {
    MAY_HAVE_IGNORED.get()
}

/// Whether numbers of `serde_json` are written and read as the maps that hold their digits.
pub(crate) fn spells_numbers() -> bool {
    SPELLS_NUMBERS.get()
}

/// Sets [`spells_numbers`], and gives the previous setting.
pub(crate) fn replace_spells_numbers(spells: bool) -> bool {
    SPELLS_NUMBERS.replace(spells)
}

/// Whether the value that is being encoded will be stored.
pub fn is_storing() -> bool {
    IS_STORING.get()
}

/// Calls `encode` for a value that will be stored. A part that lives only in memory, such as a stream, then refuses.
pub fn storing<R>(encode: impl FnOnce() -> R) -> R {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_STORING.set(self.0);
        }
    }
    let _restore = Restore(IS_STORING.replace(true));
    encode()
}

/// Sets the list of what a decode has expected in place of a probe, and gives the previous one.
pub(crate) fn replace_expectations(list: Option<Vec<String>>) -> Option<Vec<String>> {
    EXPECTATIONS.try_with(|current| current.replace(list)).ok()?
}

/// The node that decodes. Its type is in the crate of actors, whose references ask for it.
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
        SOURCE.with_borrow_mut(|source| {
            mem::swap(&mut source.node, node);
            Self { node, outer_frame: mem::replace(&mut source.frame, frame) }
        })
    }
}

impl Drop for DecodeGuard<'_> {
    fn drop(&mut self) {
        let _frame = SOURCE.with_borrow_mut(|source| {
            mem::swap(&mut source.node, self.node);
            mem::replace(&mut source.frame, self.outer_frame.take())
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
        REFUSALS.get()
    }

    pub fn during<T>(self, decode: impl FnOnce() -> T) -> T {
        let _guard = self.enter();
        decode()
    }

    pub fn enter(self) -> RefusalsGuard {
        MAY_HAVE_IGNORED.set(false);
        RefusalsGuard(REFUSALS.replace(self))
    }
}

/// Restores the earlier refusals.
pub struct RefusalsGuard(DecodeRefusals);

impl Drop for RefusalsGuard {
    fn drop(&mut self) {
        REFUSALS.set(self.0);
    }
}

/// The node to which a reference decoded here belongs.
pub fn node<N: Any + Send + Sync>() -> Option<Arc<N>> {
    SOURCE.with_borrow(|source| source.node.clone())?.downcast().ok()
}

/// The part of the frame that is `bytes`, without a copy; `None` when they are not of the frame, or too small a part of it.
pub(crate) fn slice_of_frame(bytes: &[u8]) -> Option<Bytes> {
    SOURCE.with_borrow(|source| {
        let frame = source.frame.as_ref().filter(|frame| bytes.len() * SHARE_MIN >= frame.len())?;
        let inside = frame.as_ptr_range();
        let part = bytes.as_ptr_range();
        (inside.start <= part.start && part.end <= inside.end).then(|| frame.slice_ref(bytes))
    })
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
}
