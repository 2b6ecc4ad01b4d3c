//! Finishes a shutdown whose caller has dropped its future.
//!
//! A shutdown runs in its caller's task, because the node's threads may be blocked.
//! That future cannot move to the node, because its timers end with the caller's runtime. So another one takes its place.

use futures_util::future::BoxFuture;

use crate::actor::system::ActorSystem;

/// Runs a future on the node when it is dropped.
#[must_use]
pub struct CancelGuard<'a> {
    system: &'a ActorSystem,
    rest: Option<BoxFuture<'static, ()>>,
}

impl ActorSystem {
    #[doc(hidden)]
    pub fn on_cancel(&self, rest: BoxFuture<'static, ()>) -> CancelGuard<'_> {
        CancelGuard { system: self, rest: Some(rest) }
    }
}

impl CancelGuard<'_> {
    pub fn disarm(mut self) {
        self.rest = None;
    }
}

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        if let Some(rest) = self.rest.take() {
            self.system.core.run(0, rest);
        }
    }
}
