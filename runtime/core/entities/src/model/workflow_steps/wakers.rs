//! The wakers of a workflow's function and of its calls.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;

use crate::model::workflow_steps::name::WorkflowName;

/// The workflows of a shard that can go on.
#[derive(Default)]
pub(crate) struct ReadyWorkflows {
    pub(crate) names: Mutex<VecDeque<WorkflowName>>,
    /// Wakes the shard's scheduler.
    pub(crate) waker: AtomicWaker,
    /// Each running attempt of an outside call holds a clone.
    pub(crate) call_token: Arc<()>,
}

pub(crate) struct WakeFlag {
    name: WorkflowName,
    pub(crate) is_woken: AtomicBool,
    pub(crate) is_queued: AtomicBool,
    /// The calls whose permit or attempt can go on.
    pub(crate) calls: Mutex<Vec<String>>,
    ready: Arc<ReadyWorkflows>,
}

/// Wakes a call by way of its task, which then sees whether the function still polls it.
pub(crate) struct CallWaker {
    pub(crate) step: String,
    pub(crate) task: Arc<WakeFlag>,
}

impl WakeFlag {
    pub(crate) fn new(name: WorkflowName, ready: Arc<ReadyWorkflows>) -> Arc<Self> {
        Arc::new(Self { name, is_woken: true.into(), is_queued: true.into(), calls: Mutex::default(), ready })
    }

    /// The shard has a running outside call for as long as the result lives.
    pub(crate) fn call_token(&self) -> Arc<()> {
        self.ready.call_token.clone()
    }
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        if !self.is_queued.swap(true, Ordering::SeqCst) {
            self.ready.names.lock().push_back(self.name.clone());
            self.ready.waker.wake();
        }
    }
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        self.task.calls.lock().push(self.step.clone());
        self.task.wake_by_ref();
    }
}
