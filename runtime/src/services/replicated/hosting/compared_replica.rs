//! A replica whose state is compared, without its type. Other replicas do not compile these methods.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use synod_protocols::LogIndex;
use tokio::sync::oneshot;

use crate::actor::ActorSystem;
use crate::driver::Frozen;
use crate::services::replicated::control_entry::ControlEntry;
use crate::services::replicated::digests::Digests;
use crate::services::replicated::error::ReplicaError;
use crate::services::replicated::hosting::server::ErasedReplica;
use crate::services::replicated::local::host::write_sessions;
use crate::services::replicated::local::replica::Replica;
use crate::services::state_machine::StateMachine;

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
    /// Runs a job on a thread of its own. `None` if the job panics, or the system gives no thread.
    pub(crate) async fn on_worker<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let worker = self.system.env().spawner.worker("digests").ok()?;
        let (sender, done) = oneshot::channel();
        let job = std::panic::AssertUnwindSafe(job);
        // The caller may have stopped waiting.
        worker.submit(Box::new(move || drop(sender.send(std::panic::catch_unwind(job).ok()))));
        done.await.ok()?
    }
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
