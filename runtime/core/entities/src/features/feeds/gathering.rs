//! Lets the entries of a busy feed gather between two batches of a projection, because most sinks pay for each call.

use std::time::Duration;

use tokio::time::timeout;

use crate::features::feeds::reader::FeedReader;

/// The longest wait, and its maximum as a multiple of the sink's last call.
const WAIT_MAX: Duration = Duration::from_millis(500);
const FACTOR_MAX: u32 = 64;
/// A sink that is quicker than this gains nothing from larger batches.
const QUICK_CALL: Duration = Duration::from_millis(1);
/// So many bytes of entries end the wait.
const BYTES_MAX: u64 = 16 << 10;

/// The waits of one projection in one shard. They double while the feed stays busy, so a short burst is hardly delayed.
#[derive(Default)]
pub(super) struct BatchGathering {
    factor: u32,
}

impl BatchGathering {
    /// The sink has the feed up to `position`. `busy_call` is the time that it took, if its batch had several entries and room for more.
    pub(super) async fn wait(&mut self, reader: &FeedReader, position: u64, busy_call: Option<Duration>) {
        let Some(call) = busy_call.filter(|call| *call >= QUICK_CALL) else {
            self.factor /= 2;
            return;
        };
        self.factor = (2 * self.factor).clamp(2, FACTOR_MAX);
        // A small feed must not drop entries meanwhile.
        let (mut news, enough) = (reader.news.watch(), BYTES_MAX.min(reader.kept_bytes / 16));
        let filled = async {
            while news.see() < position + enough {
                news.changed().await;
            }
        };
        let _ = timeout(WAIT_MAX.min(call * self.factor), filled).await;
    }
}
