//! Stops the children of an actor before it ends or restarts.
//!
//! When it begins is the supervisor's to decide.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::{Sleep, sleep};

use crate::actor::core::Core;
use crate::actor::mailbox::signals::Signals;
use crate::actor::terminated::Reason;

/// One child after the other is asked to stop, the youngest first, and ended when it takes too long.
#[derive(Default)]
pub(crate) struct ChildShutdown {
    asked: Option<u64>,
    grace: Option<Pin<Box<Sleep>>>,
}

impl ChildShutdown {
    /// Ready when there is no child left.
    pub(crate) fn poll(&mut self, core: &Core, family: &Signals, task: &mut Context<'_>) -> Poll<()> {
        family.keep(task.waker());
        loop {
            let Some(child) = family.youngest() else { return Poll::Ready(()) };
            let Ok(mailbox) = core.registry.find(child) else {
                family.release(child);
                continue;
            };
            if self.asked != Some(child) {
                mailbox.stop(Reason::Shutdown);
                self.asked = Some(child);
                self.grace = Some(Box::pin(sleep(core.settings.limits.child_grace)));
            }
            if let Some(grace) = &mut self.grace
                && grace.as_mut().poll(task).is_ready()
            {
                self.grace = None;
                mailbox.kill(Reason::Killed);
            }
            return Poll::Pending;
        }
    }
}
