//! Dead letters: tells that were accepted and not delivered.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use synod_transport::PeerName;
use synod_wire::error::AskError;

/// A tell that was accepted from its sender and not delivered. It comes back to the sender's node once. Where the link to that node ends
/// first, the node of the target reports it, whose name then stands in `node`.
#[derive(Clone, Debug)]
pub struct DeadLetter {
    /// The target's node.
    pub node: PeerName,
    /// The target's slot and generation on its node.
    pub actor: u64,
    /// The message's id; empty when the peer's manifest is gone with its link.
    pub message: String,
    /// Why, and whether it may have been executed.
    pub error: AskError,
    /// The message as it travelled; `None` for one that never left its node, came back too large to be taken, or waited to be sent back when
    /// the link ended.
    pub body: Option<Bytes>,
}

/// Hears of dead letters, on any thread: it must not block. That it panicked is logged.
#[derive(Clone)]
pub struct DeadLetterHook(pub Arc<dyn Fn(DeadLetter) + Send + Sync>);

impl Default for DeadLetterHook {
    /// Logs the first one, the second, the fourth and so on: a program that does not listen learns that something is lost, and its log
    /// stays readable. The metric counts them all.
    fn default() -> Self {
        let heard = AtomicU64::new(0);
        Self(Arc::new(move |letter| {
            let count = heard.fetch_add(1, Ordering::Relaxed) + 1;
            if count.is_power_of_two() {
                let DeadLetter { node, message, error, .. } = letter;
                tracing::warn!(target_node = %node, id = message, %error, count, "a message was not delivered");
            }
        }))
    }
}

impl fmt::Debug for DeadLetterHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DeadLetterHook")
    }
}
