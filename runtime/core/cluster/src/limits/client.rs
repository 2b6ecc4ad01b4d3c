//! A node's side of one limit: it reports to the gate, and wakes the calls that get permits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{Fuse, FusedFuture};
use parking_lot::Mutex;
use synod_actors::actor::NamedRef;
use synod_actors::env::Clock;
use synod_protocols::Timestamp;
use synod_protocols::prng::Prng;
use synod_protocols::resilience::permits::PermitHolder;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::limits::gate::{AwaitGrants, GateApi, LONG_POLL, ReportUsage};
use crate::limits::limit::Limit;
use crate::limits::waiter::PermitWaiter;
use crate::node::Node;

/// How often a node with permits or waiters reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum time for the answer to a report. It is half of the time for which a grant is valid.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a report without an answer.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

pub(super) struct LimitClient {
    pub(super) limit: Limit,
    pub(super) holder: Mutex<PermitHolder<PermitWaiter>>,
    clock: Arc<dyn Clock>,
    is_report_due: Notify,
    has_ended: AtomicBool,
}

impl LimitClient {
    pub(super) fn new(node: &Node, limit: Limit) -> Self {
        let id = Prng::fork(node.id().0, node.system().incarnation()).next_u64();
        Self {
            limit,
            holder: Mutex::new(PermitHolder::new(id, limit.rules)),
            clock: node.env().clock.clone(),
            is_report_due: Notify::new(),
            has_ended: AtomicBool::new(false),
        }
    }

    /// Changes the holder, and has the change reported.
    pub(super) fn change<T>(
        &self,
        change: impl FnOnce(&mut PermitHolder<PermitWaiter>, Timestamp) -> T,
    ) -> T {
        let mut holder = self.holder.lock();
        let result = change(&mut holder, self.clock.now());
        if holder.has_changes() {
            self.is_report_due.notify_one();
        }
        result
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }

    /// Wakes all waiters, because the node has ended.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
        let wakers: Vec<_> = self.holder.lock().waiters().flatten().map(|it| it.waker.clone()).collect();
        wakers.into_iter().for_each(std::task::Waker::wake);
    }

    /// Runs until it is dropped.
    pub(super) async fn report_to(self: Arc<Self>, gate: NamedRef<GateApi>) {
        let mut notice = Fuse::terminated();
        loop {
            let report = self.holder.lock().report(self.clock.now());
            let Some(report) = report else {
                self.is_report_due.notified().await;
                continue;
            };
            let holder = report.holder;
            let answer = gate.ask(ReportUsage(report)).repeatable().deadline(REPORT_TIMEOUT).await;
            let Ok(Some(grants)) = answer else {
                notice = Fuse::terminated();
                sleep(RETRY_PAUSE).await;
                continue;
            };
            let woken = self.holder.lock().receive(grants);
            woken.into_iter().for_each(|waiter| waiter.waker.wake());
            let Some(pause) = self.pause() else { continue };
            if notice.is_terminated() && self.holder.lock().waiters().next().is_some() {
                notice = gate.ask(AwaitGrants(holder)).deadline(2 * LONG_POLL).into_future().fuse();
            }
            tokio::select! {
                biased;
                _ = &mut notice, if !notice.is_terminated() => {}
                () = self.until_changed() => {}
                () = sleep(pause) => {}
            }
        }
    }

    /// The time until the next report if nothing changes. `None` if a report is due.
    fn pause(&self) -> Option<Duration> {
        let holder = self.holder.lock();
        let until_expiry = holder.next_expiry().map(|expiry| expiry.since(self.clock.now()));
        (!holder.has_changes()).then(|| until_expiry.unwrap_or(Duration::MAX).min(REPORT_INTERVAL))
    }

    async fn until_changed(&self) {
        while !self.holder.lock().has_changes() {
            self.is_report_due.notified().await;
        }
    }
}
