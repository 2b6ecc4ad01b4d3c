//! The recent growth of a leader's log, which shows the peers that keep up.

use std::collections::VecDeque;
use std::time::Duration;

use crate::types::{LogIndex, Timestamp};

/// Where the log ended at past heartbeats, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Growth {
    ends: VecDeque<(Timestamp, LogIndex)>,
}

impl Growth {
    /// Notes where the log ends; forgets what nobody asks for any more who asks about `timeout`.
    pub(crate) fn note(&mut self, now: Timestamp, end: LogIndex, timeout: Duration) {
        while self.ends.get(1).is_some_and(|(when, _)| now.since(*when) >= timeout) {
            self.ends.pop_front();
        }
        self.ends.push_back((now, end));
    }

    /// Where the log ended so long ago, or up to a heartbeat earlier; [`LogIndex::ZERO`] where that is not known.
    pub(crate) fn end_before(&self, now: Timestamp, timeout: Duration) -> LogIndex {
        let past = self.ends.iter().rev().find(|(when, _)| now.since(*when) >= timeout);
        past.map_or(LogIndex::ZERO, |(_, end)| *end)
    }

    /// Takes every instant out, and with them what is known by them.
    pub(crate) fn forget_time(&mut self) {
        self.ends.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_tells_where_the_log_ended_and_keeps_no_more_than_that_takes() {
        let at = |millis| Timestamp::ZERO.after(Duration::from_millis(millis));
        let timeout = Duration::from_millis(100);
        let mut growth = Growth::default();
        assert_eq!(growth.end_before(at(0), timeout), LogIndex::ZERO);
        for beat in 0..50 {
            growth.note(at(30 * beat), LogIndex(beat), timeout);
        }
        assert_eq!(growth.end_before(at(1_470), timeout), LogIndex(45), "at 1,350, not 1,380");
        assert_eq!(growth.end_before(at(5_000), timeout), LogIndex(49));
        assert!(growth.ends.len() <= 6, "{:?}", growth.ends);
    }
}
