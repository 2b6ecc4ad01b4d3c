//! The level `causal`: turns requests into commands of its machine, and its replies into results.
//!
//! The machine has members and no ring. The layout only says who they are, and when a new one has caught up.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use synod::Node;
use synod::driver::PlainHost;
use synod::node::Machine;
use synod::protocols::{NodeId, StoreId};
use tokio::time::Instant;

use crate::catalogue::StoreRow;
use crate::context::{ContextScope, StoreContext, Versioned};
use crate::error::{StoreCause, StoreError};
use crate::hosting::request::KeyRequest;
use crate::hosting::status::{CausalPage, ReplicaStatus};
use crate::protocol::causal::{Causal, CausalCommand as Command, CausalReply as Reply, Config, Error};
use crate::protocol::quorum::Layout;
use crate::protocol::{Context, Found, Stamp};

/// How long a page of a snapshot may take.
const PAGE_TIMEOUT: Duration = Duration::from_secs(8);

pub(super) struct CausalReplica {
    machine: Machine<Causal>,
    id: NodeId,
    disk: StoreId,
    /// The last one that the machine was given.
    layout: Mutex<Layout>,
}

impl CausalReplica {
    pub(super) async fn host(
        node: &Node,
        name: &str,
        row: &StoreRow,
        disk: StoreId,
    ) -> Result<Self, StoreError> {
        let config =
            Config::new(node.id(), disk, holders(&row.layout), row.definition.conflicts.of_machines());
        let machine =
            node.host(name, config, || Box::new(PlainHost)).await.map_err(StoreError::unavailable)?;
        Ok(Self { machine, id: node.id(), disk, layout: Mutex::default() })
    }

    pub(super) async fn read(
        &self,
        request: KeyRequest<'_>,
        scope: ContextScope,
    ) -> Result<Versioned<Bytes>, StoreError> {
        let found = self.find(&request, token(scope, request.context)?).await?;
        Ok(Versioned { values: found.values, context: scope.seal(&found.context) })
    }

    /// Without a context of this key, it replaces what a read finds once the node has the session's writes.
    pub(super) async fn write(
        &self,
        request: KeyRequest<'_>,
        scope: ContextScope,
        value: Option<Bytes>,
        wall: Stamp,
    ) -> Result<StoreContext, StoreError> {
        let (mut context, after) = (token(scope, request.context)?, token(scope, request.after)?);
        let mut timeout = request.timeout;
        if request.context.is_none_or(|context| scope.is_of_another_key(context)) {
            let (begun, mut seen) = (Instant::now(), context.clock().clone());
            seen.join(after.clock());
            context = self.find(&request, Context::new(seen, Stamp::default())).await?.context;
            timeout = timeout.saturating_sub(begun.elapsed());
        }
        let (key, w) = (request.key_bytes(), request.w.unwrap_or(1).into());
        let Reply::Written(context) =
            self.ask(Command::Write { key, value, context, after, w, wall, timeout }).await?
        else {
            return Err(StoreError::unexpected());
        };
        Ok(scope.seal(&context))
    }

    pub(super) async fn sync(&self, timeout: Duration) -> Result<Vec<NodeId>, StoreError> {
        let Reply::Synced { unreachable } = self.ask(Command::Sync { timeout }).await? else {
            return Err(StoreError::unexpected());
        };
        Ok(unreachable)
    }

    pub(super) async fn snapshot_page(
        &self,
        id: u64,
        after: Option<Bytes>,
    ) -> Result<CausalPage, StoreError> {
        let Reply::Page { entries, until } =
            self.ask(Command::Snapshot { id, after, timeout: PAGE_TIMEOUT }).await?
        else {
            return Err(StoreError::unexpected());
        };
        Ok(CausalPage { entries, until })
    }

    /// Gives the machine the members of a layout first, if there is one.
    pub(super) async fn status(&self, layout: Option<&Layout>) -> Result<ReplicaStatus, StoreError> {
        if let Some(layout) = layout.filter(|layout| layout.epoch() > self.layout.lock().epoch()) {
            self.ask(Command::SetMembers { epoch: layout.epoch(), nodes: holders(layout) }).await?;
            if layout.accepts_older_copies() {
                self.ask(Command::AcceptLateWrites).await?;
            }
            *self.layout.lock() = layout.clone();
        }
        let layout = self.layout.lock().clone();
        let Reply::Status(status) = self.ask(Command::Status).await? else {
            return Err(StoreError::unexpected());
        };
        // A node that leaves stays a replica while it runs, and syncs before it goes.
        let is_leaving = layout.members().iter().all(|member| member.node != self.id);
        Ok(ReplicaStatus {
            layout,
            disk: self.disk,
            is_done: is_leaving || status.has_caught_up && !status.is_copying && !status.is_outdated,
            lacks_sources: false,
            is_older_copy: status.is_outdated,
            is_copying_all: status.is_copying,
            keys: status.keys.saturating_sub(status.tombstones),
            tombstones: status.tombstones,
            hints: 0,
            bytes: None,
            repairs: vec![
                ("log", status.pulled),
                ("snapshot", status.snapshots),
                ("comparison", status.repaired),
            ],
            is_behind: status.is_behind,
            has_last_copy: status.has_last_copy,
            ..ReplicaStatus::default()
        }
        .with_lost_disks(self.id))
    }

    async fn find(&self, request: &KeyRequest<'_>, after: Context) -> Result<Found, StoreError> {
        let read = Command::Read { key: request.key_bytes(), after, timeout: request.timeout };
        let Reply::Found(found) = self.ask(read).await? else { return Err(StoreError::unexpected()) };
        Ok(found)
    }

    async fn ask(&self, command: Command) -> Result<Reply, StoreError> {
        let error = match self.machine.command(command).await? {
            Reply::Failed(error) => error,
            reply => return Ok(reply),
        };
        let cause = match error {
            Error::Behind => StoreCause::Behind,
            Error::TokenLost => StoreCause::ContextLost,
            Error::TooFewReplicas { answered, needed } => StoreCause::TooFewReplicas { answered, needed },
            Error::InvalidQuorum { .. } | Error::TooLarge => StoreCause::Invalid(error.to_string()),
            Error::TooManySiblings => StoreCause::TooManySiblings,
            _ => StoreCause::Unavailable(error.to_string()),
        };
        Err(StoreError { cause, outcome: error.outcome() })
    }
}

fn holders(layout: &Layout) -> BTreeSet<NodeId> {
    layout.holders().iter().map(|holder| holder.node).collect()
}

/// The token in a context of any key of the store.
fn token(scope: ContextScope, context: Option<&StoreContext>) -> Result<Context, StoreError> {
    context.map_or(Ok(None), |context| scope.open_any_key(context)).map(Option::unwrap_or_default)
}
