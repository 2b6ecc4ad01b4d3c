//! Charges a large message to its target's window before any of it is sent.

use std::sync::Arc;

use bytes::BytesMut;
use synod_wire::{Gathered, Head, Load};

use crate::links::Flow;

/// A large message that is counted against its target's window, and counted no longer if it does not come there.
pub(crate) struct WindowCharge {
    flow: Arc<Flow>,
    load: Load,
}

impl WindowCharge {
    /// Counts it.
    pub(crate) fn with(flow: &Arc<Flow>, load: Load) -> Self {
        flow.charge(load);
        Self { flow: flow.clone(), load }
    }

    /// It has come there: its mailbox says when it leaves it.
    pub(crate) fn stands(mut self) {
        self.load = Load::default();
    }
}

impl Drop for WindowCharge {
    fn drop(&mut self) {
        self.flow.release(self.load);
    }
}

/// What a large message counts as at both ends: header and body.
pub(crate) fn large(head: &Head, body: &Gathered) -> Load {
    let mut header = BytesMut::new();
    head.write(&mut header);
    Load::of(header.len() + body.len())
}
