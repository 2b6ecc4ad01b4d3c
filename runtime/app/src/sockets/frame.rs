//! [`TextFrame`]: a frame that is encoded once, and may wait in the queues of many sockets.

use std::sync::{Arc, OnceLock};

use actix_web::web::Bytes;
use serde::Serialize;
use synod::telemetry::Gauge;

use crate::sockets::codec::{Opcode, encode};

/// The memory of a frame beside its bytes.
const OVERHEAD_BYTES: usize = 96;

/// A whole WebSocket frame of JSON. Clones share it. Use it on one node only.
///
/// It counts towards the node's budget from its first push until its last clone is dropped.
#[derive(Clone)]
pub(crate) struct TextFrame(Arc<SharedFrame>);

struct SharedFrame {
    bytes: Bytes,
    budget: OnceLock<Gauge>,
}

impl TextFrame {
    pub(crate) fn of(value: &(impl Serialize + ?Sized)) -> serde_json::Result<Self> {
        let json = serde_json::to_vec(value)?;
        Ok(Self::from_json(&[&json]))
    }

    /// The parts in a row have to be JSON.
    pub(crate) fn from_json(parts: &[&[u8]]) -> Self {
        Self::encoded(encode(Opcode::Text, parts))
    }

    /// For control frames, which take the same queue.
    pub(crate) fn encoded(frames: Vec<u8>) -> Self {
        Self(Arc::new(SharedFrame { bytes: frames.into(), budget: OnceLock::new() }))
    }

    pub(crate) fn bytes(&self) -> &Bytes {
        &self.0.bytes
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }

    /// Returns the bytes that this call has added to the budget. Only the first call adds any.
    pub(crate) fn charge(&self, budget: &Gauge) -> usize {
        let mut added_bytes = 0;
        self.0.budget.get_or_init(|| {
            added_bytes = self.memory_bytes();
            budget.inc_by(added_bytes as i64);
            budget.clone()
        });
        added_bytes
    }
}

impl SharedFrame {
    fn memory_bytes(&self) -> usize {
        self.bytes.len() + OVERHEAD_BYTES
    }
}

impl Drop for SharedFrame {
    fn drop(&mut self) {
        if let Some(budget) = self.budget.get() {
            budget.dec_by(self.memory_bytes() as i64);
        }
    }
}
