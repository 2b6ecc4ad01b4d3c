//! The result of one ask of a question, to an entity or to the shards of a list.

use std::sync::Arc;
use std::time::Duration;

use crate::features::live::questions::{LiveResult, PolledQueue};

/// Minimum time between two asks, so that a busy entity or many new readers cause few.
pub(super) const ASK_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct AskAttempt {
    /// `None` after a failure that may pass.
    pub(super) result: Option<LiveResult>,
    /// Those in which its watches fire.
    pub(super) queues: Vec<Arc<PolledQueue>>,
    /// Minimum time from its start until the next ask.
    pub(super) interval: Duration,
    /// Whether the answer may change although no watch fires.
    pub(super) needs_refresh: bool,
}

impl AskAttempt {
    pub(super) const fn new(result: Option<LiveResult>) -> Self {
        Self { result, queues: Vec::new(), interval: ASK_INTERVAL, needs_refresh: false }
    }
}
