//! The round trips to the other members without load. Load lengthens them, so the lowest recent reading counts.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use synod::Node;
use synod::transport::PeerName;
use tokio::time::Instant;

/// A reading is forgotten after this time, because paths change.
const LIFETIME: Duration = Duration::from_secs(600);

/// The lowest reading of each member, and its time.
#[derive(Default)]
pub(super) struct MemberDistances(Mutex<HashMap<PeerName, (Duration, Instant)>>);

impl MemberDistances {
    /// Reads all links, and gives the round trip to the farthest member.
    pub(super) fn refresh(&self, node: &Node) -> Duration {
        let Ok(cluster) = node.cluster() else { return Duration::ZERO };
        let (now, mut lowest) = (Instant::now(), self.0.lock());
        lowest.retain(|_, (_, time)| now - *time < LIFETIME);
        for name in cluster.view().members.keys() {
            let reading = node.system().transport().link(name).map_or(Duration::ZERO, |it| it.round_trip());
            if !reading.is_zero() && lowest.get(name).is_none_or(|(known, _)| reading <= *known) {
                lowest.insert(name.clone(), (reading, now));
            }
        }
        lowest.values().map(|(reading, _)| *reading).max().unwrap_or_default()
    }
}
