//! A value that the tasks of one thread share, and that nobody sees again after a panic.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Weak;

use synod_actors::env::spawn_boxed;
use tokio::sync::Notify;

/// Holds the value until a panic drops it.
pub(crate) struct GuardedCell<T> {
    value: RefCell<Option<T>>,
    has_panicked: Notify,
}

impl<T: 'static> GuardedCell<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { value: RefCell::new(Some(value)), has_panicked: Notify::new() }
    }

    /// Calls `work` with the value. `None` if this call or an earlier one has panicked.
    pub(crate) fn with<R>(&self, work: impl FnOnce(&mut T) -> R) -> Option<R> {
        let mut value = self.value.borrow_mut();
        catch_unwind(AssertUnwindSafe(|| value.as_mut().map(work))).unwrap_or_else(|_panic| {
            self.has_panicked.notify_one();
            *value = None;
            None
        })
    }

    /// Completes after a panic. Only one task may wait.
    pub(crate) async fn panicked(&self) {
        self.has_panicked.notified().await;
    }

    /// Runs `work` in a task of this thread, and then `then` with the value. Each begins only if the cell still exists.
    pub(crate) fn spawn<R>(
        cell: Weak<Self>,
        work: impl Future<Output = R> + 'static,
        then: impl FnOnce(&mut T, R) + 'static,
    ) {
        spawn_boxed(async move {
            if cell.strong_count() > 0 {
                let result = work.await;
                cell.upgrade().and_then(|cell| cell.with(|value| then(value, result)));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_value_that_was_half_changed_is_not_seen_again() {
        let cell = GuardedCell::new(1);
        assert_eq!(cell.with(|value| *value), Some(1));
        assert!(cell.panicked().now_or_never().is_none());
        let half_change = |value: &mut i32| {
            *value = 2;
            panic!("in the middle of a change");
        };
        assert!(cell.with::<()>(half_change).is_none());
        assert_eq!(cell.with(|value| *value), None);
        assert!(cell.panicked().now_or_never().is_some());
    }
}
