//! Hands a second instance of an actor to code that actix calls: the spare for an `async fn`, and the successor after a panic.
//!
//! actix passes only the actor and its context, so the thread holds the instance for the length of that call.

use std::any::Any;
use std::cell::{Cell, RefCell};

thread_local! {
    static SPARE: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) };
    static SUCCESSOR: Cell<Option<Box<dyn Any>>> = const { Cell::new(None) };
}

/// Sets the spare instance of the actor that this thread polls, and gives the previous one.
pub(crate) fn replace_spare(spare: Option<Box<dyn Any>>) -> Option<Box<dyn Any>> {
    SPARE.replace(spare)
}

/// Whether the actor that this thread polls has its spare instance.
pub(crate) fn has_spare() -> bool {
    SPARE.try_with(|spare| spare.borrow().is_some()).unwrap_or(false)
}

/// Calls `restart` with the new actor at hand for [`take_successor`].
pub(crate) fn with_successor<A: 'static, R>(successor: A, restart: impl FnOnce() -> R) -> R {
    struct Restore(Option<Box<dyn Any>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            SUCCESSOR.set(self.0.take());
        }
    }
    let outer = SUCCESSOR.replace(Some(Box::new(successor)));
    let _restore = Restore(outer);
    restart()
}

/// The actor that takes the place of one that panicked. For `#[derive(Remote)]`; `None` outside a restart.
#[must_use]
pub fn take_successor<A: 'static>() -> Option<A> {
    let successor = SUCCESSOR.take()?;
    match successor.downcast::<A>() {
        Ok(successor) => Some(*successor),
        Err(other) => {
            SUCCESSOR.set(Some(other));
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
