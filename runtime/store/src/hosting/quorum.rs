//! The levels `quorum` and `eventual`: turns requests into commands of the ring's machine, and its replies into results.

use std::time::Duration;

use bytes::Bytes;
use synod::Node;
use synod::driver::PlainHost;
use synod::node::Machine;
use synod::protocols::{NodeId, StoreId};

use crate::catalogue::StoreRow;
use crate::context::{ContextScope, StoreContext, Versioned};
use crate::definition::{Level, StoreDefinition};
use crate::error::{StoreCause, StoreError};
use crate::hosting::request::KeyRequest;
use crate::hosting::status::{ListedKey, ReplicaStatus};
use crate::protocol::Stamp;
use crate::protocol::quorum::{
    Config, KeyWrite, Layout, QuorumCommand as Command, QuorumLevel, QuorumReply as Reply, QuorumStore,
    Replication, RequestOptions, StoreRefusal,
};

pub(super) struct RingReplica(Machine<QuorumStore>);

impl RingReplica {
    pub(super) async fn host(
        node: &Node,
        name: &str,
        definition: StoreDefinition,
        disk: StoreId,
    ) -> Result<Self, StoreError> {
        let config = Config::new(node.id(), disk, replication(definition)?);
        node.host(name, config, || Box::new(PlainHost)).await.map(Self).map_err(StoreError::unavailable)
    }

    pub(super) async fn read(
        &self,
        request: KeyRequest<'_>,
        scope: ContextScope,
    ) -> Result<Versioned<Bytes>, StoreError> {
        let options = RequestOptions::new(None, request.r, request.timeout);
        let Reply::Found(found) = self.ask(Command::Read { key: request.key_bytes(), options }).await? else {
            return Err(StoreError::unexpected());
        };
        Ok(Versioned { values: found.values, context: scope.seal(&found.context) })
    }

    pub(super) async fn write(
        &self,
        request: KeyRequest<'_>,
        scope: ContextScope,
        value: Option<Bytes>,
        wall: Stamp,
    ) -> Result<StoreContext, StoreError> {
        let context = request.context.map(|context| scope.open(context)).transpose()?;
        let write = KeyWrite::new(value, context.map(Option::unwrap_or_default), wall);
        let options = RequestOptions::new(request.w, request.r, request.timeout);
        let Reply::Written(context) =
            self.ask(Command::Write { key: request.key_bytes(), write, options }).await?
        else {
            return Err(StoreError::unexpected());
        };
        Ok(scope.seal(&context))
    }

    pub(super) async fn sync(&self, timeout: Duration) -> Result<Vec<NodeId>, StoreError> {
        let Reply::Synced { missed } = self.ask(Command::Sync { timeout }).await? else {
            return Err(StoreError::unexpected());
        };
        Ok(missed)
    }

    pub(super) async fn scan(
        &self,
        after: Option<ListedKey>,
        limit: usize,
    ) -> Result<Vec<ListedKey>, StoreError> {
        let after = match after {
            Some(ListedKey::Ring(position)) => Some(position),
            Some(ListedKey::Causal(_)) | None => None,
        };
        let Reply::Keys(keys) = self.ask(Command::Scan { after, limit }).await? else {
            return Err(StoreError::unexpected());
        };
        Ok(keys.into_iter().map(ListedKey::Ring).collect())
    }

    /// Gives the machine a layout first, if there is one.
    pub(super) async fn status(&self, layout: Option<&Layout>) -> Result<ReplicaStatus, StoreError> {
        let command = layout.cloned().map_or(Command::Status, Command::SetLayout);
        let Reply::Status(status) = self.ask(command).await? else { return Err(StoreError::unexpected()) };
        let counters = status.counters;
        Ok(ReplicaStatus {
            disk: status.disk,
            is_done: status.is_done,
            lacks_sources: status.lacks_sources,
            is_older_copy: status.is_older_copy,
            has_all_writes: !status.may_lack_writes,
            has_other_disk: false,
            is_set_aside: status.is_set_aside,
            is_behind: !status.has_caught_up,
            has_last_copy: status.has_last_copy,
            is_copying_all: false,
            keys: status.keys,
            tombstones: status.tombstones,
            hints: status.hints,
            bytes: Some(status.bytes + status.hint_bytes),
            repairs: vec![
                ("read", counters.read_repairs),
                ("tree", counters.keys_repaired),
                ("hint", counters.hints_delivered),
                ("hint_refused", counters.hints_refused),
                ("tombstone", counters.tombstones_collected),
            ],
            layout: status.layout,
        })
    }

    async fn ask(&self, command: Command) -> Result<Reply, StoreError> {
        let refusal = match self.0.command(command).await? {
            Reply::Refused(refusal) => refusal,
            reply => return Ok(reply),
        };
        let cause = match refusal {
            StoreRefusal::TooFewReplicas { answered, needed, .. } => {
                StoreCause::TooFewReplicas { answered, needed }
            }
            StoreRefusal::Quorum { .. } | StoreRefusal::Key | StoreRefusal::Value => {
                StoreCause::Invalid(refusal.to_string())
            }
            StoreRefusal::Siblings => StoreCause::TooManySiblings,
            StoreRefusal::Actors => StoreCause::Refused(refusal.to_string()),
            _ => StoreCause::Unavailable(refusal.to_string()),
        };
        Err(StoreError { cause, outcome: refusal.outcome() })
    }
}

/// The distinct quorums of a store's ring. Empty at other levels.
pub(super) fn quorums(row: &StoreRow) -> Vec<(Vec<NodeId>, usize)> {
    let replication = replication(row.definition).ok().filter(|_| row.definition.level.has_ring());
    replication.map(|it| row.layout.quorums(it)).unwrap_or_default()
}

fn replication(definition: StoreDefinition) -> Result<Replication, StoreError> {
    let level = if definition.level == Level::Quorum { QuorumLevel::Quorum } else { QuorumLevel::Eventual };
    let [n, w, r] = [definition.n, definition.w, definition.r].map(Option::unwrap_or_default);
    Replication::new(level, definition.conflicts.of_machines(), n, w, r).map_err(StoreError::invalid)
}
