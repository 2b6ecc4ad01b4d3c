//! One store on one node: checks each request, and passes it to the registers or to the store's machine.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use synod::Node;
use synod::actor::ActorSystem;
use synod::internal::actors::actor::CallRules;
use synod::internal::wire::address::stable_hash;
use synod::protocols::prng::Prng;
use synod::protocols::{NodeId, Outcome, StoreId};
use tokio::time::{Instant, timeout_at};

use crate::catalogue::StoreRow;
use crate::context::{ContextScope, StoreContext, Versioned};
use crate::definition::{Conflicts, Level, StoreDefinition};
use crate::error::{StoreCause, StoreError};
use crate::hosting::causal::CausalReplica;
use crate::hosting::meters::{RequestCounters, StoreMeters};
use crate::hosting::quorum::RingReplica;
use crate::hosting::request::KeyRequest;
use crate::hosting::status::{CausalPage, ListedKey, ReplicaStatus};
use crate::hosting::strong::StrongStore;
use crate::hosting::writers::{UpdateTurn, Writers};
use crate::protocol::Stamp;
use crate::protocol::causal::Causal;
use crate::protocol::quorum::{Layout, QuorumStore, VALUE_BYTES_MAX};

/// Maximum number of keys that a scan lists.
const PAGE_KEYS: usize = 256;

pub(crate) struct HostedStore {
    pub(crate) definition: StoreDefinition,
    /// The store's name with its founding.
    pub(crate) machine_name: String,
    /// The number of snapshots that backups have begun.
    pub(crate) snapshots: AtomicU64,
    backend: Backend,
    system: ActorSystem,
    writers: Writers,
    reads: RequestCounters,
    writes: RequestCounters,
}

enum Backend {
    Registers(StrongStore),
    Ring(RingReplica),
    Causal(CausalReplica),
}

impl HostedStore {
    pub(super) async fn start(
        node: &Node,
        (name, row): (&str, &StoreRow),
        disk: StoreId,
        meters: &StoreMeters,
    ) -> Result<Self, StoreError> {
        let (definition, machine_name) = (row.definition, row.machine_name(name));
        let backend = match definition.level {
            Level::Strong => Backend::Registers(StrongStore::new(node, &machine_name)?),
            Level::Quorum | Level::Eventual => {
                Backend::Ring(RingReplica::host(node, &machine_name, definition, disk).await?)
            }
            Level::Causal => Backend::Causal(CausalReplica::host(node, &machine_name, row, disk).await?),
        };
        let seed = Prng::fork(node.env().seed, stable_hash(machine_name.as_bytes())).next_u64();
        Ok(Self {
            definition,
            machine_name,
            snapshots: AtomicU64::new(0),
            backend,
            system: node.system().clone(),
            writers: Writers::new(seed, definition.level != Level::Eventual),
            reads: meters.requests(name, "read"),
            writes: meters.requests(name, "write"),
        })
    }

    /// The state of the machine, after it has adopted `layout` if that is later than its own. Empty at `strong`.
    pub(crate) async fn status(&self, layout: Option<&Layout>) -> Result<ReplicaStatus, StoreError> {
        match &self.backend {
            Backend::Registers(_) => Ok(ReplicaStatus::default()),
            Backend::Ring(replica) => replica.status(layout).await,
            Backend::Causal(replica) => replica.status(layout).await,
        }
    }

    /// The next keys of this node's part of a ring, deleted ones included.
    pub(crate) async fn scan(&self, after: Option<ListedKey>) -> Result<Vec<ListedKey>, StoreError> {
        match &self.backend {
            Backend::Registers(_) | Backend::Causal(_) => Ok(Vec::new()),
            Backend::Ring(replica) => replica.scan(after, PAGE_KEYS).await,
        }
    }

    /// The next page of the snapshot `id` of a causal store. Without `after`, the snapshot begins.
    pub(crate) async fn snapshot_page(
        &self,
        id: u64,
        after: Option<Bytes>,
    ) -> Result<CausalPage, StoreError> {
        let Backend::Causal(replica) = &self.backend else { return Err(StoreError::unexpected()) };
        replica.snapshot_page(id, after).await
    }

    /// The nodes that keep a strong store. Empty at other levels.
    pub(crate) async fn voters(&self) -> Result<Vec<String>, StoreError> {
        match &self.backend {
            Backend::Registers(registers) => registers.members().await,
            Backend::Ring(_) | Backend::Causal(_) => Ok(Vec::new()),
        }
    }

    pub(crate) async fn read(&self, request: KeyRequest<'_>) -> Result<Versioned<Bytes>, StoreError> {
        let read = async {
            let scope = self.check(&request)?;
            match &self.backend {
                Backend::Registers(registers) => registers.read(request, scope).await,
                Backend::Ring(replica) => replica.read(request, scope).await,
                Backend::Causal(replica) => replica.read(request, scope).await,
            }
        };
        self.reads.count(read.await)
    }

    /// `None` deletes.
    pub(crate) async fn write(
        &self,
        request: KeyRequest<'_>,
        value: Option<Bytes>,
    ) -> Result<StoreContext, StoreError> {
        let effect = CallRules::begin_write().map_err(StoreError::unavailable)?;
        let write = async {
            self.check_open(Outcome::NotExecuted)?;
            let scope = self.check(&request)?;
            if let Some(size) = value.as_ref().map(Bytes::len).filter(|size| *size > VALUE_BYTES_MAX) {
                return Err(StoreCause::TooLarge { size, limit: VALUE_BYTES_MAX }.into());
            }
            let wall = Stamp(u64::try_from(self.system.env().clock.wall().as_micros()).unwrap_or_default());
            match &self.backend {
                Backend::Registers(registers) => registers.write(request, scope, value).await,
                Backend::Ring(replica) => replica.write(request, scope, value, wall).await,
                Backend::Causal(replica) => replica.write(request, scope, value, wall).await,
            }
        };
        let written = write.await.and_then(|context| self.check_open(Outcome::Unknown).map(|()| context));
        self.writes.count(written).inspect_err(|error| effect.fail(error.outcome))
    }

    fn check_open(&self, outcome: Outcome) -> Result<(), StoreError> {
        if self.system.is_closed_for_writes() {
            return Err(StoreError::unavailable("the cluster is closed for writes").with_outcome(outcome));
        }
        Ok(())
    }

    /// Returns the nodes that were not reached. Reads of registers are always current.
    pub(crate) async fn sync(&self, timeout: Duration) -> Result<Vec<NodeId>, StoreError> {
        match &self.backend {
            Backend::Registers(_) => Ok(Vec::new()),
            Backend::Ring(replica) => replica.sync(timeout).await,
            Backend::Causal(replica) => replica.sync(timeout).await,
        }
    }

    /// Waits until no other update of a CRDT under this key runs on this node.
    pub(crate) async fn begin_update<'a>(
        &'a self,
        key: &'a str,
        until: Instant,
    ) -> Result<UpdateTurn<'a>, StoreError> {
        if self.definition.conflicts == Conflicts::LastWriterWins {
            return Err(StoreError::invalid(
                "the last writer wins in this store, so it would lose concurrent updates",
            ));
        }
        let turn = timeout_at(until, self.writers.turn(key)).await;
        turn.map_err(|_| StoreError::unavailable("earlier updates at this node took all the time"))
    }

    /// Ends the machine. Its records stay on the disk.
    pub(super) async fn stop(&self, node: &Node) {
        match &self.backend {
            Backend::Registers(_) => {}
            Backend::Ring(_) => node.stop_hosting::<QuorumStore>(&self.machine_name).await,
            Backend::Causal(_) => node.stop_hosting::<Causal>(&self.machine_name).await,
        }
    }

    fn check(&self, request: &KeyRequest<'_>) -> Result<ContextScope, StoreError> {
        request.check_key()?;
        self.definition.check_quorums(request.w, request.r)?;
        Ok(ContextScope::of(&self.machine_name, request.key))
    }
}
