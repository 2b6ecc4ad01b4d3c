//! [`Bulkhead`]: limits the calls in progress, so that one slow dependency cannot occupy the whole caller.
//!
//! It has no queue. A call beyond the limit is refused at once.

/// A count of calls in progress with a limit.
#[derive(Clone, Debug)]
pub struct Bulkhead {
    limit: u32,
    in_progress: u32,
}

impl Bulkhead {
    /// Allows `limit` calls at a time.
    #[must_use]
    pub const fn new(limit: u32) -> Self {
        Self { limit, in_progress: 0 }
    }

    /// Counts a call if there is room. Each `true` needs one [`release`](Self::release).
    #[must_use]
    pub const fn try_acquire(&mut self) -> bool {
        let has_room = self.in_progress < self.limit;
        self.in_progress += has_room as u32;
        has_room
    }

    /// Counts the end of a call.
    pub const fn release(&mut self) {
        self.in_progress = self.in_progress.saturating_sub(1);
    }

    /// The number of calls in progress.
    #[must_use]
    pub const fn in_progress(&self) -> u32 {
        self.in_progress
    }
}
