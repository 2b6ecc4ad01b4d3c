//! A replica whose state is compared, without its type. Other replicas do not compile these methods.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_actors::actor::ActorSystem;
use synod_protocols::LogIndex;
use tokio::sync::oneshot;

use crate::driver::Frozen;
use crate::replicated::control_entry::ControlEntry;
use crate::replicated::digests::Digests;
use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::hosting::server::ErasedReplica;
use crate::replicated::local::host::write_sessions;
use crate::replicated::local::replica::Replica;
use crate::state_machine::StateMachine;

/// What an entry of Raft holds by default, less room for the rest of the entry.
pub(super) const STATE_BYTES_MAX: usize = (8 << 20) - 256;

/// What the comparison and the adoption of one service work with on one node.
#[derive(Clone)]
pub(crate) struct ComparedService {
    pub(crate) system: ActorSystem,
    pub(crate) name: Arc<str>,
    pub(crate) replica: Arc<dyn ComparedReplica>,
    pub(crate) digests: Arc<Digests>,
}

/// The two parts of a snapshot, and the last entry that they contain.
pub(crate) struct FrozenReplica {
    pub(crate) index: LogIndex,
    pub(crate) state: Frozen,
    pub(crate) sessions: Frozen,
}

pub(crate) trait ComparedReplica: ErasedReplica {
    /// Gives the entry's index once this replica has applied it.
    fn propose(&self, entry: &ControlEntry) -> BoxFuture<'_, Result<LogIndex, ReplicaError>>;
    fn applied(&self) -> LogIndex;
    fn freeze(&self, service: &str) -> FrozenReplica;
    fn stopped(&self) -> BoxFuture<'_, ()>;
}

impl ComparedService {
    /// Encodes a copy on a thread of its own, and lets `finish` work on the bytes there.
    pub(super) async fn encode<T: Send + 'static>(
        &self,
        copy: Frozen,
        finish: impl FnOnce(Bytes) -> T + Send + 'static,
    ) -> Result<T, ReplicaError> {
        let failure = |cause: &dyn std::fmt::Display| {
            refusal(format!("the state on {} cannot be encoded: {cause}", self.system.name()))
        };
        let worker = self.system.env().spawner.worker("digests").map_err(|error| failure(&error))?;
        let job = AssertUnwindSafe(move || {
            let mut bytes = Vec::new();
            copy.write_to(&mut bytes).map(|()| finish(bytes.into()))
        });
        let (sender, done) = oneshot::channel();
        // The caller may have stopped waiting.
        worker.submit(Box::new(move || drop(sender.send(catch_unwind(job).ok()))));
        let encoded = done.await.ok().flatten().ok_or_else(|| failure(&"its code panicked"))?;
        encoded.map_err(|error| failure(&error))
    }
}

/// An error with a sentence for the operator.
pub(super) const fn refusal(reason: String) -> ReplicaError {
    ReplicaError::not_executed(ReplicaCause::Forbidden(reason))
}

impl<S: StateMachine> ComparedReplica for Replica<S> {
    fn propose(&self, entry: &ControlEntry) -> BoxFuture<'_, Result<LogIndex, ReplicaError>> {
        Box::pin(self.propose_control(entry.pack()))
    }

    fn applied(&self) -> LogIndex {
        self.shared.applied()
    }

    fn freeze(&self, service: &str) -> FrozenReplica {
        let state = self.shared.state();
        let sessions = state.sessions.freeze();
        FrozenReplica {
            index: state.application.applied,
            state: state.application.snapshot(service),
            sessions: Frozen::new(move |writer| write_sessions(&sessions, writer)),
        }
    }

    fn stopped(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.shared.stopped())
    }
}
