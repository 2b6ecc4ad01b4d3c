//! The backoff between the pre-votes of a node that was told of its removal.
//!
//! Not who tells it, nor when, which is in `membership/removal_notice.rs`.

/// How often the wait doubles at most.
const DOUBLINGS: u8 = 4;

/// How a node that is no member any more holds back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct RemovalBackoff {
    /// How often in a row it was told.
    told: u8,
    /// How many election timeouts pass until it asks again.
    left: u8,
}

impl RemovalBackoff {
    /// Whether to let this election timeout pass.
    pub(crate) fn holds_back(&mut self) -> bool {
        let holds = self.left > 0;
        self.left = self.left.saturating_sub(1);
        holds
    }

    /// Somebody said that this node is no member; others say so in answer to the same question.
    pub(crate) fn increase(&mut self) {
        if self.left == 0 {
            self.told = (self.told + 1).min(DOUBLINGS);
            self.left = (1 << self.told) - 1;
        }
    }
}
