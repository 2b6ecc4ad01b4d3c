//! The driver's host for a queue's machine. It has no application, and passes events to the queue's end.

use std::sync::Arc;

use synod_protocols::delivery::{Delivery, Event};

use crate::driver::Host;
use crate::queues::end::QueueEnd;

/// Hands the machine's events on.
pub(super) struct QueueHost(pub(super) Arc<QueueEnd>);

impl Host<Delivery> for QueueHost {
    fn event(&mut self, event: &Event) {
        self.0.hear(event);
    }

    fn failed(&mut self) {
        self.0.close();
    }
}

impl Drop for QueueHost {
    /// The machine has gone, with its driver most likely.
    fn drop(&mut self) {
        self.0.close();
    }
}
