//! [`Leaseholder`]: keeps one lease for everything that a node owns. Consul calls it a session.
//!
//! The lease is granted when it is first needed. It costs one write per third of its time while the node owns something.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join};
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_wire::address::stable_hash;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::kv::{Call, Expect, Kv, KvCause, KvError, LeaseId, LeaseOwner, Put, PutOutcome};
use crate::locks::lease::NodeLease;
use crate::locks::releases::PendingReleases;
use crate::node::{Node, Service};
use crate::service_error::ServiceError;

/// The time of a lease unless [`Leaseholder::start`] says otherwise.
const DEFAULT_LEASE_TIME: Duration = Duration::from_secs(10);
/// The pause after a keep-alive that failed, as a part of the lease's time.
const RETRY_DIVISOR: u32 = 50;

/// The lease of a node, on which its locks, singletons and names hang.
pub struct Leaseholder {
    pub(super) map: Kv,
    pub(crate) system: ActorSystem,
    time: Duration,
    present: Mutex<Option<Arc<NodeLease>>>,
    /// Held while a lease is granted, so that concurrent requests share it.
    granting: tokio::sync::Mutex<()>,
    claims: AtomicU64,
    pub(super) releases: PendingReleases,
    is_leaving: watch::Sender<bool>,
    /// How many owners have to end something before the lease may end.
    shutdown_guards: watch::Sender<usize>,
}

/// Delays the end of the lease at an orderly shutdown while it exists.
pub(crate) struct ShutdownGuard(Arc<Leaseholder>);

impl Leaseholder {
    /// Sets the time of the node's lease. Call it before the node owns anything. Default 10 s.
    ///
    /// A shorter time frees what a dead node owned earlier. It also makes the node lose what it owns in shorter interruptions: the time has to
    /// be several times that of an election.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] on a node without a cluster, on one that has its lease already, and for a time below 100 ms.
    pub fn start(node: &Node, time: Duration) -> Result<Arc<Self>, ServiceError> {
        let refused = |why: &str| Err(ServiceError::Settings(why.to_owned()));
        if time < Duration::from_millis(100) {
            return refused("a node's lease has a time of 100 ms or more");
        }
        if node.service::<Self>().is_some() {
            return refused("the node has its lease already");
        }
        let holder = Self {
            map: node.cluster()?.map().clone(),
            system: node.system().clone(),
            time,
            present: Mutex::default(),
            granting: tokio::sync::Mutex::default(),
            claims: AtomicU64::default(),
            releases: PendingReleases::default(),
            is_leaving: watch::Sender::new(false),
            shutdown_guards: watch::Sender::new(0),
        };
        node.add_service(Arc::new(holder));
        // Another thread may have added one at the same moment: the first counts.
        Ok(node.service().expect("it was just added"))
    }

    /// That of a node, started if need be.
    pub(crate) fn of(node: &Node) -> Result<Arc<Self>, ServiceError> {
        node.service().map_or_else(|| Self::start(node, DEFAULT_LEASE_TIME), Ok)
    }

    /// The node's lease, granted if there is none.
    pub(crate) async fn lease(self: &Arc<Self>) -> Result<Arc<NodeLease>, KvError> {
        let _granting = self.granting.lock().await;
        if *self.is_leaving.borrow() {
            return Err(KvError::not_executed(KvCause::Stopped));
        }
        if let Some(lease) = self.present.lock().as_ref().filter(|lease| lease.holds()) {
            return Ok(lease.clone());
        }
        let clock = self.system.env().clock.clone();
        let sent = clock.now();
        // One that is granted and given up runs out by itself: nothing hangs on it.
        let id = self.map.grant(self.time, Call::default()).await?;
        self.record_owner(id).await?;
        let lease = Arc::new(NodeLease::new(id, self.time, clock, sent));
        *self.present.lock() = Some(lease.clone());
        let place = stable_hash(b"leases") as usize;
        let (holder, kept) = (self.clone(), lease.clone());
        self.system.core.run(place, async move {
            join(holder.keep(&kept), kept.follow_clock()).await;
        });
        Ok(lease)
    }

    /// Marks a lease as this node's, so that no client can end it or keep it alive.
    async fn record_owner(&self, lease: LeaseId) -> Result<(), KvError> {
        let row = LeaseOwner::Node(self.system.name().to_string()).put(lease);
        match self.map.put(Put { expect: Expect::Absent, ..row }, Call::default()).await {
            Ok(PutOutcome::Created { .. } | PutOutcome::Replaced { .. }) => Ok(()),
            // A client was first, and is about to end the lease.
            Ok(PutOutcome::Conflict { .. }) => Err(KvError::not_executed(KvCause::LeaseUnknown)),
            Err(error) => Err(error),
        }
    }

    /// The time of the lease.
    pub(crate) const fn time(&self) -> Duration {
        self.time
    }

    /// A number that no other claim of this process has.
    pub(super) fn next_claim(&self) -> u64 {
        self.claims.fetch_add(1, Ordering::Relaxed)
    }

    /// Delays the end of the lease until the guard is dropped.
    pub(crate) fn shutdown_guard(self: &Arc<Self>) -> ShutdownGuard {
        self.shutdown_guards.send_modify(|shutdown_guards| *shutdown_guards += 1);
        ShutdownGuard(self.clone())
    }

    /// Completes when the node gives up what it owns, because it is shutting down.
    pub(crate) async fn leaving(&self) {
        // The sender lives as long as `self`.
        let _ = self.is_leaving.subscribe().wait_for(|is_leaving| *is_leaving).await;
    }

    /// Keeps the lease alive while something hangs on it.
    async fn keep(&self, lease: &Arc<NodeLease>) {
        loop {
            tokio::select! {
                biased;
                () = lease.ended() => break,
                () = sleep(self.time / 3) => {}
            }
            if self.let_go(lease) {
                // If this fails, the lease runs out by itself.
                let _ = self.map.revoke(lease.id(), Call::default()).await;
                return;
            }
            while lease.holds() && !self.prolong(lease).await {
                sleep(self.time / RETRY_DIVISOR).await;
            }
        }
        if !*self.is_leaving.borrow() {
            tracing::warn!(node = %self.system.name(), "the node lost its lease, and all that it owned");
        }
    }

    /// Sends one keep-alive. Says whether the map accepted it.
    async fn prolong(&self, lease: &NodeLease) -> bool {
        // Before it is sent: the map counts from a later moment.
        let sent = self.system.env().clock.now();
        let call = Call { deadline: lease.left().min(self.time / 3), ..Call::default() };
        match self.map.keep_alive(lease.id(), call).await {
            Ok(()) => {
                lease.prolong(sent);
                lease.holds()
            }
            Err(KvError { cause: KvCause::LeaseUnknown, .. }) => {
                lease.end();
                false
            }
            Err(_) => false,
        }
    }

    /// Ends the present lease if nothing hangs on it. Says whether that was so.
    fn let_go(&self, lease: &Arc<NodeLease>) -> bool {
        let mut present = self.present.lock();
        // One is in `present`, one with the task that keeps it alive.
        let is_idle = Arc::strong_count(lease) <= 2 && lease.holds();
        if is_idle {
            lease.end();
            *present = None;
        }
        is_idle
    }
}

impl Service for Leaseholder {
    fn outlasts_actors(&self) -> bool {
        true
    }

    /// Gives up all that the node owns at once, after singletons have ended.
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.is_leaving.send_replace(true);
            // The sender lives as long as `self`.
            let _ = self.shutdown_guards.subscribe().wait_for(|shutdown_guards| *shutdown_guards == 0).await;
            let _granting = self.granting.lock().await;
            let lease = self.present.lock().take();
            if let Some(lease) = lease {
                // First: the next owner begins when the map has ended it.
                lease.end();
                let _ = self.map.revoke(lease.id(), Call::default()).await;
            }
        })
    }

    fn end(&self) {
        self.is_leaving.send_replace(true);
        let lease = self.present.lock().take();
        if let Some(lease) = lease {
            lease.end();
        }
    }
}

impl Drop for ShutdownGuard {
    fn drop(&mut self) {
        self.0.shutdown_guards.send_modify(|shutdown_guards| *shutdown_guards -= 1);
    }
}
