//! Suppresses repeated warnings, so that a lasting fault does not fill the disk with a node's log.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_protocols::Timestamp;

/// After this long a fault that stands is told again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3600);
/// Maximum number of causes of one subject that are told within that time.
const CAUSES_MAX: usize = 8;
/// Maximum number of subjects. Beyond it everything is news again.
const SUBJECTS_MAX: usize = 1 << 10;

/// The causes that were told of each subject, and until when each stands.
#[derive(Default)]
pub(crate) struct LogThrottle {
    told: BTreeMap<String, BTreeMap<String, Timestamp>>,
}

impl LogThrottle {
    /// Whether a cause is news of this subject. It is told then, and no news for a while.
    pub(crate) fn is_new(&mut self, subject: &str, cause: &str, now: Timestamp) -> bool {
        if self.told.len() >= SUBJECTS_MAX && !self.told.contains_key(subject) {
            self.told.clear();
        }
        let causes = self.told.entry(subject.to_owned()).or_default();
        causes.retain(|_, until| *until > now);
        let is_new = causes.len() < CAUSES_MAX && !causes.contains_key(cause);
        if is_new {
            causes.insert(cause.to_owned(), now.after(REPEAT_INTERVAL));
        }
        is_new
    }

    /// The subject has no fault any more; gives whether one was told.
    pub(crate) fn clear(&mut self, subject: &str) -> bool {
        self.told.remove(subject).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_told_once_and_again_after_an_hour_or_a_success() {
        let (mut news, begun) = (LogThrottle::default(), Timestamp(0));
        assert!(news.is_new("b", "silence", begun) && news.is_new("b", "refusal", begun));
        assert!(!news.is_new("b", "silence", begun) && news.is_new("c", "silence", begun));
        assert!(!news.is_new("b", "silence", begun.after(REPEAT_INTERVAL - Duration::from_secs(1))));
        assert!(news.is_new("b", "silence", begun.after(REPEAT_INTERVAL)));
        assert!(news.clear("b") && !news.clear("b"));
        assert!(news.is_new("b", "silence", begun.after(REPEAT_INTERVAL)));
    }

    #[test]
    fn causes_that_differ_each_time_fill_no_log() {
        let mut news = LogThrottle::default();
        let told = (0..1_000).filter(|number| news.is_new("b", &number.to_string(), Timestamp(0))).count();
        assert_eq!(told, CAUSES_MAX);
        assert!((0..2 * SUBJECTS_MAX).all(|number| news.is_new(&number.to_string(), "a", Timestamp(0))));
        assert!(news.told.len() <= SUBJECTS_MAX);
    }
}
