//! Keeps the snapshot of a broken transfer open, so that the next attempt goes on with it although a newer one has replaced it.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use synod_storage::SnapshotReader;
use tokio::time::{Instant, sleep_until};

/// A transfer that has sent less begins again with the newest snapshot.
const SENT_BYTES_MIN: u64 = 1 << 20;
/// How long a snapshot is kept without progress. A replaced one takes room on the disk meanwhile.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The unfinished snapshot for one peer. All attempts share it.
#[derive(Clone, Default)]
pub(crate) struct Resumption(Rc<RefCell<Option<UnfinishedSnapshot>>>);

struct UnfinishedSnapshot {
    /// A reader at its beginning.
    source: SnapshotReader,
    /// The furthest offset of any attempt.
    sent: u64,
    until: Instant,
}

impl Resumption {
    /// The snapshot with which an attempt goes on.
    pub(super) fn source(&self) -> Option<SnapshotReader> {
        let mut kept = self.0.borrow_mut();
        drop(kept.take_if(|it| it.until <= Instant::now()));
        kept.as_ref().map(|it| it.source.duplicate())
    }

    /// Notes the offset that an attempt has reached.
    pub(super) fn advance(&self, source: &SnapshotReader, sent: u64) {
        let mut kept = self.0.borrow_mut();
        if sent > kept.as_ref().map_or(SENT_BYTES_MIN, |it| it.sent) {
            let until = Instant::now() + STALL_TIMEOUT;
            *kept = Some(UnfinishedSnapshot { source: source.duplicate(), sent, until });
        }
    }

    pub(super) fn end(&self) {
        *self.0.borrow_mut() = None;
    }

    /// Closes the snapshot when its time is up. The next attempt has to cancel this.
    pub(crate) async fn expire(&self) {
        let until = self.0.borrow().as_ref().map(|it| it.until);
        if let Some(until) = until {
            sleep_until(until).await;
            self.end();
        }
    }
}
