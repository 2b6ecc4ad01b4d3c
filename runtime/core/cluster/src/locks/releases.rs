//! The rows that a node is releasing in the background, so that its next claim of such a row can wait for that.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// By key. Each release of a key holds a receiver.
#[derive(Default)]
pub(super) struct PendingReleases(Mutex<HashMap<Arc<str>, watch::Sender<()>>>);

impl PendingReleases {
    pub(super) fn begin(&self, key: &Arc<str>) -> watch::Receiver<()> {
        self.0.lock().entry(key.clone()).or_insert_with(|| watch::Sender::new(())).subscribe()
    }

    pub(super) fn finish(&self, key: &str, release: watch::Receiver<()>) {
        drop(release);
        let mut all = self.0.lock();
        if all.get(key).is_some_and(watch::Sender::is_closed) {
            all.remove(key);
        }
    }

    /// Completes when no release of the key is under way.
    pub(super) async fn finished(&self, key: &str) {
        let releases = self.0.lock().get(key).cloned();
        if let Some(releases) = releases {
            releases.closed().await;
        }
    }
}
