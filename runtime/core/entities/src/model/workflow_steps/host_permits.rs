//! The permits for the outside calls of one kind on a host. Placement keys and types of workflow get fair shares of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use parking_lot::Mutex;
use synod_cluster::limits::{LongWaits, PermitWaiter, WaitNotice};
use synod_protocols::resilience::permits::{FairShares, ShareTicket};
use tokio::time::Instant;

/// How many calls above `calls_max` a type of workflow may have, for keys that have no other running call.
const RESERVE: u64 = 1_024;

pub(crate) struct HostPermits {
    shares: Mutex<FairShares<PermitWaiter>>,
    /// False in a copy for trying, and in tests without a node.
    makes_calls: bool,
    is_stopping: AtomicBool,
}

/// A call's place among the waiters, and later its permit, until it is dropped.
pub(crate) struct HostTicket {
    permits: Arc<HostPermits>,
    id: ShareTicket,
}

impl HostPermits {
    pub(super) fn new(calls_max: usize) -> Arc<Self> {
        let shares = Mutex::new(FairShares::new(calls_max as u64, RESERVE));
        Arc::new(Self { shares, makes_calls: calls_max > 0, is_stopping: AtomicBool::new(false) })
    }

    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::SeqCst)
    }

    /// Whether no call may begin.
    pub(super) fn is_closed(&self) -> bool {
        !self.makes_calls || self.is_stopping()
    }

    pub(crate) fn held(&self) -> usize {
        self.shares.lock().held() as usize
    }

    pub(super) fn request(
        self: &Arc<Self>,
        workflow: &str,
        key: &str,
        notice: WaitNotice,
        waker: &Waker,
    ) -> HostTicket {
        let key: Arc<str> = key.into();
        let waiter =
            || PermitWaiter { waker: waker.clone(), key: key.clone(), since: Instant::now(), notice };
        let id = self.shares.lock().request(workflow, key.clone(), waiter);
        HostTicket { permits: self.clone(), id }
    }

    /// A permit for a call that runs already.
    pub(super) fn force(self: &Arc<Self>, workflow: &str, key: &str) -> HostTicket {
        let id = self.shares.lock().force(workflow, key.into());
        HostTicket { permits: self.clone(), id }
    }

    /// A sentence for each type of workflow whose calls have waited long.
    pub(super) fn long_waits(&self, notice: WaitNotice) -> Vec<String> {
        let (shares, mut by_workflow) = (self.shares.lock(), BTreeMap::<&str, LongWaits>::new());
        for (workflow, first) in shares.first_waiters() {
            by_workflow.entry(workflow).or_default().add(first, notice);
        }
        let sentence = |(workflow, waits): (&&str, &LongWaits)| {
            Some(format!("{} in the workflow {workflow}, behind calls that have not ended", waits.subject()?))
        };
        by_workflow.iter().filter_map(sentence).collect()
    }
}

impl HostTicket {
    /// Says whether the call has its permit. Otherwise gives the number of waiters for its key.
    pub(super) fn poll(&self, waker: &Waker) -> Result<(), usize> {
        let mut shares = self.permits.shares.lock();
        let Some((waiter, count)) = shares.waiter(&self.id) else { return Ok(()) };
        waiter.waker.clone_from(waker);
        Err(count)
    }
}

impl Drop for HostTicket {
    fn drop(&mut self) {
        let mut shares = self.permits.shares.lock();
        shares.release(&self.id);
        while !self.permits.is_closed()
            && let Some(waiter) = shares.grant_next()
        {
            waiter.waker.wake();
        }
    }
}
