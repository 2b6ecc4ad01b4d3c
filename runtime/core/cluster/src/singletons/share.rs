//! Spreads singletons over their candidates: a node that runs its share leaves a free one to the others for a moment.
//!
//! It only delays claims, so it has no bearing on safety. Only a fence moves a running singleton.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::locks::Vacancy;
use crate::members::{Cluster, MemberState};
use crate::node::{Node, Service};

/// How long nodes that start together have to take their share.
const START_DELAY: Duration = Duration::from_secs(2);
/// A node's share grows by one after each step, because other members may be no candidates. After the last one it takes all.
const STEP: Duration = Duration::from_millis(100);
const STEPS: u128 = 10;
/// How long a fenced node leaves a free singleton to others. It may be the only candidate.
const FENCED_DELAY: Duration = Duration::from_secs(5);

/// The singletons of one node.
pub(super) struct Share {
    cluster: Cluster,
    /// Those for which it is a candidate.
    offered: AtomicUsize,
    /// Those that it runs or is claiming.
    taken: AtomicUsize,
    /// Whether the last turn began behind a fence, because no other node took the singleton.
    is_last_resort: AtomicBool,
}

/// Counts one singleton as taken while it exists.
pub(super) struct SharePermit<'a>(&'a Share);

impl Service for Share {}

impl Share {
    /// Counts a new candidacy of a node. `None` without a cluster.
    pub(super) fn offer(node: &Node) -> Option<Arc<Self>> {
        if node.service::<Self>().is_none() {
            let cluster = node.cluster().ok()?;
            node.add_service(Arc::new(Self {
                cluster,
                offered: 0.into(),
                taken: 0.into(),
                is_last_resort: false.into(),
            }));
        }
        // Another thread may have added one at the same moment: the first counts.
        let share = node.service::<Self>()?;
        share.offered.fetch_add(1, Ordering::Relaxed);
        Some(share)
    }

    /// Waits until this node may claim one more singleton.
    pub(super) async fn turn(&self, vacancy: Vacancy) -> SharePermit<'_> {
        let unfenced = timeout(FENCED_DELAY, self.cluster.local.until_unfenced()).await;
        self.is_last_resort.store(unfenced.is_err(), Ordering::Relaxed);
        let grows_from = match vacancy {
            Vacancy::Found => Instant::now() + START_DELAY,
            Vacancy::Left => Instant::now(),
        };
        loop {
            let steps = Instant::now().saturating_duration_since(grows_from).as_millis() / STEP.as_millis();
            let even = self.offered.load(Ordering::Relaxed).div_ceil(self.members());
            let most = if steps < STEPS { even + steps as usize } else { usize::MAX };
            let take = |taken| (taken < most).then_some(taken + 1);
            if self.taken.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
                return SharePermit(self);
            }
            sleep(STEP / 2).await;
        }
    }

    /// Completes when a fence ends an instance that begins now.
    pub(super) async fn until_fenced(&self) {
        if self.is_last_resort.load(Ordering::Relaxed) {
            self.cluster.local.until_unfenced().await;
        }
        self.cluster.local.until_fenced().await;
    }

    /// The members that may run singletons. Founders count before they have announced themselves.
    fn members(&self) -> usize {
        let (view, founders) = (self.cluster.view(), &self.cluster.founders().voters);
        let staying = view.present().filter(|(_, member)| member.state != MemberState::Leaving).count();
        let expected = founders.iter().filter(|name| !view.members.contains_key(*name));
        (staying + expected.count()).max(1)
    }
}

impl Drop for SharePermit<'_> {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Ordering::Relaxed);
    }
}
