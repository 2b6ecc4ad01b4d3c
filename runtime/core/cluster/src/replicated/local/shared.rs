//! The state that a replica's driver shares with its handles: the state machine, the applied index and the leader.
//!
//! Written by the driver's thread only; readers on other threads hold it for the length of one query.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use synod_actors::env::Clock;
use synod_actors::links::Greetings;
use synod_actors::overload::OverloadDetector;
use synod_protocols::raft::Role;
use synod_protocols::session::{SessionLimits, Sessions};
use synod_protocols::{LogIndex, NodeId, Term, Timestamp};
use tokio::time::Instant;

use crate::replicated::digests::Digests;
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::local::application::Application;
use crate::replicated::local::log_pins::ReplicaPin;
use crate::replicated::local::readback::unknown_part_reason;
use crate::replicated::program_checks::{AdmissionResult, Suspension};
use crate::replicated::routing::leader_cache::LeaderCache;
use crate::replicated::watched::{Watched, WatchedReceiver};
use crate::state_machine::StateMachine;

/// The application's state, and what was applied to it.
pub struct State<S> {
    pub application: Application<S>,
    pub(crate) sessions: Sessions,
    /// Whether the state is in the midst of a change: nobody sees that unless the application panicked there.
    pub(crate) is_torn: bool,
    /// Whether this version cannot read the next entry.
    pub(crate) is_stuck: bool,
}

/// Why a replica has stopped.
#[derive(Clone, Copy)]
pub(crate) enum ReplicaStop {
    /// The state machine panicked in the entry at this index.
    Panic(LogIndex),
    /// This version cannot read the entry at this index.
    UnknownCommand(LogIndex),
    /// Such as a failed disk.
    Other,
}

/// One replica's state and standing.
pub struct SharedReplica<S> {
    state: Mutex<State<S>>,
    /// As in the state, for those who wait for it: they must not hold up the replica that is to get there.
    applied: Watched<LogIndex>,
    standing: Watched<LeaderStatus>,
    /// Whether the replica has known a leader since it started.
    pub(crate) has_had_leader: AtomicBool,
    /// The highest index that a stale read has shown, also one that the leader answered. Later ones must not go back.
    pub(crate) shown: AtomicU64,
    /// The end of this leader's lease, while the state has every committed entry. Otherwise zero.
    current_until: AtomicU64,
    /// When a caller last reported that its node refuses commands. In a box, because that never happens to most replicas.
    last_overload: Mutex<Option<Box<Instant>>>,
    /// Whether there is no replica any more.
    has_ended: AtomicBool,
    /// Who leads besides what this replica knows, from the first request on.
    others: OnceLock<Arc<LeaderCache>>,
    /// Tells whether the cluster is closed for writes. Empty outside a node.
    pub(crate) greetings: OnceLock<Arc<Greetings>>,
    /// Set if the replicas compare their states.
    pub(crate) digests: Option<Arc<Digests>>,
    /// Set if the replica has started before its program was compared with the stored schemas.
    pub(crate) admission: Option<AdmissionResult>,
    /// Set if continuous backups cover the group.
    pub(crate) pin: Option<Box<ReplicaPin>>,
}

impl<S: StateMachine> SharedReplica<S> {
    /// Why the replica writes no snapshot, if that needs an operator.
    pub(crate) fn snapshot_refusal(&self) -> Option<String> {
        if let Some(suspension @ Suspension::ReplayDiffers) = self.suspension() {
            return Some(suspension.to_string());
        }
        let unknown = S::VERIFIES_SNAPSHOTS.then(|| self.state().application.unknown.clone())??;
        Some(unknown_part_reason(&unknown))
    }

    /// Answers from the state as it is, unless it holds half a change: then the replica is about to stop, and gives the query back once that is
    /// known to all.
    pub(crate) async fn ask(&self, query: S::Query) -> Result<(S::Answer, LogIndex), S::Query> {
        {
            let state = self.state();
            if !state.is_torn {
                return Ok((state.application.machine.query(query), state.application.applied));
            }
        }
        self.stopped().await;
        Err(query)
    }
}

impl<S> SharedReplica<S> {
    pub fn new(machine: S, limits: SessionLimits) -> Self {
        let (application, sessions) = (Application::new(machine), Sessions::new(limits));
        let state = State { application, sessions, is_torn: false, is_stuck: false };
        let standing =
            LeaderStatus { role: Role::Follower, term: Term::ZERO, leader: None, has_stopped: false };
        Self {
            state: Mutex::new(state),
            applied: Watched::new(LogIndex::ZERO),
            standing: Watched::new(standing),
            has_had_leader: AtomicBool::new(false),
            shown: AtomicU64::new(0),
            current_until: AtomicU64::new(0),
            has_ended: AtomicBool::new(false),
            others: OnceLock::new(),
            last_overload: Mutex::default(),
            greetings: OnceLock::new(),
            digests: None,
            admission: None,
            pin: None,
        }
    }

    /// What this node's handles believe of the other members, who are asked for when that is first needed; `None` if there are none.
    pub(crate) fn others<I: Iterator<Item = NodeId>>(
        &self,
        others: impl FnOnce() -> I,
    ) -> Option<Arc<LeaderCache>> {
        if let Some(cache) = self.others.get() {
            return Some(cache.clone());
        }
        // A lone founder gets to know others later.
        let others: Vec<NodeId> = others().collect();
        (!others.is_empty()).then(|| self.others.get_or_init(|| Arc::new(LeaderCache::new(others))).clone())
    }

    /// Why the replica takes no command, answers no query and writes no snapshot.
    pub(crate) fn suspension(&self) -> Option<Suspension> {
        let of_admission = self.admission.as_ref().and_then(Suspension::of_admission);
        of_admission.or_else(|| self.digests.as_ref()?.suspension())
    }

    /// The state, for as long as the guard lives. A panic of the application does not lock others out.
    pub fn state(&self) -> MutexGuard<'_, State<S>> {
        self.state.lock()
    }

    pub(crate) fn set_current_until(&self, until: Timestamp) {
        // Called after each step, and only by the driver's thread. A load costs much less than a store.
        if self.current_until.load(Ordering::Relaxed) != until.0 {
            self.current_until.store(until.0, Ordering::SeqCst);
        }
    }

    /// Whether the lease proves that the state has every command which was answered before this call.
    pub fn is_current(&self, clock: &dyn Clock) -> bool {
        // The clock is read second, because this thread may stand still between the two.
        let until = Timestamp(self.current_until.load(Ordering::SeqCst));
        clock.now() < until
    }

    /// A caller's node refuses commands because of an overload.
    pub(crate) fn note_overload(&self) {
        *self.last_overload.lock() = Some(Box::new(Instant::now()));
    }

    /// Whether a caller has reported an overload within the last window. The answers pass that on to all callers.
    pub(crate) fn is_overloaded(&self) -> bool {
        self.last_overload.lock().as_ref().is_some_and(|it| it.elapsed() < OverloadDetector::WINDOW)
    }

    /// The last entry whose effect the state contains.
    pub(crate) fn applied(&self) -> LogIndex {
        self.applied.get()
    }

    /// Tells those who wait how far the state is.
    pub(crate) fn reach(&self, applied: LogIndex) {
        self.applied.set(applied);
    }

    /// Completes when the state contains the effect of the entry at `index`; says whether it does, for the replica may stop before.
    pub(crate) async fn reached(&self, index: LogIndex) -> bool {
        let mut applied = self.applied.watch();
        let applying = async {
            while applied.see() < index {
                applied.changed().await;
            }
        };
        tokio::select! {
            biased;
            () = applying => true,
            () = self.stopped() => false,
        }
    }

    /// Completes when the replica is known to have stopped, or there is none any more.
    pub(crate) async fn stopped(&self) {
        let mut standing = self.standing.watch();
        while !standing.see().has_stopped && !self.has_ended.load(Ordering::SeqCst) {
            standing.changed().await;
        }
    }

    /// Whether nothing is applied here any more.
    pub(crate) fn has_stopped(&self) -> bool {
        self.standing.get().has_stopped || self.has_ended.load(Ordering::SeqCst)
    }

    /// Why the replica cannot go on. `None` while it runs.
    pub(crate) fn stop(&self) -> Option<ReplicaStop> {
        let state = self.standing.get().has_stopped.then(|| self.state())?;
        let next = state.application.applied.next();
        Some(match (state.is_torn, state.is_stuck) {
            (true, _) => ReplicaStop::Panic(next),
            (false, true) => ReplicaStop::UnknownCommand(next),
            (false, false) => ReplicaStop::Other,
        })
    }

    /// There is no replica any more.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
        self.standing.touch();
    }

    /// The standing and its changes.
    pub fn standing(&self) -> WatchedReceiver<LeaderStatus> {
        self.standing.watch()
    }

    /// Shows the leader of a later term before the disk has stored that term.
    pub(crate) fn follow_early(&self, term: Term, leader: NodeId) {
        let standing = LeaderStatus { role: Role::Follower, term, leader: Some(leader), has_stopped: false };
        self.standing.set_if(standing, |new, present| new.term > present.term && !present.has_stopped);
    }

    pub(crate) fn stand(&self, standing: LeaderStatus) {
        self.has_had_leader.fetch_or(standing.leader.is_some(), Ordering::Relaxed);
        self.standing.set(standing);
    }
}
