//! A region's answers to members that ask all shards: where its log ends, whether its snapshot is whole, and its kinds.

use std::future::ready;

use actix::ResponseFuture;
use synod_actors::entity_name::kind_of;
use synod_cluster::node::Node;
use synod_cluster::replicated::{Audience, LeaderRequest, Proof};
use synod_cluster::stopped_replica::at_rest::term_at;
use synod_storage::SnapshotCheck;

use crate::host::region::{Region, RegionHandler};
use crate::messages::gateway::{AskGatewayAccess, GatewayAccess};
use crate::messages::placement::AskStoredKinds;
use crate::messages::recovery::{AskReplica, ReplicaReport, VerifySnapshot};
use crate::persistence::journal::Journal;

impl RegionHandler<AskReplica> for Region {
    type Result = ResponseFuture<Option<ReplicaReport>>;

    fn handle(&mut self, _: AskReplica) -> Self::Result {
        let (journal, node) = (self.journal.clone(), Node::around(&self.host.system));
        let service = self.host.placements.pool.group(self.settings.shard);
        let is_impaired =
            Some(self.host.gate.is_blocked() || journal.inspect(|it| it.records().is_damaged()));
        // A group that sleeps does not notice what it has lost.
        journal.replica().wake();
        Box::pin(async move {
            let (node, status) = (node?, journal.status().await.ok()?);
            let (index, membership) = (status.durable_index, &status.membership);
            // Only a replica with a leader compacts the entry away meanwhile.
            let term = term_at(node.drivers()?.store(), &service, index).await.unwrap_or(status.term);
            Some(ReplicaReport {
                end: (term.0, index.0),
                membership: membership.encode(),
                has_voice: membership.member(status.id).is_some() && !status.flaws.contains_key(&status.id),
                knows_leader: status.leader.is_some(),
                is_impaired,
                snapshot_bytes: journal.inspect(|it| it.records().stored_bytes()),
            })
        })
    }
}

impl RegionHandler<AskGatewayAccess> for Region {
    type Result = ResponseFuture<GatewayAccess>;

    fn handle(&mut self, AskGatewayAccess { kind, message }: AskGatewayAccess) -> Self::Result {
        let exposure = self.host.kinds.exposures.of(&kind).filter(|it| it.is_for_gateway);
        // Only the kind's own messages, because a member may also erase an entity.
        let takes_caller = exposure.and_then(|it| match &message {
            Some(message) => it.messages.iter().find(|(id, _)| id == message).map(|(_, takes)| *takes),
            None => Some(false),
        });
        Box::pin(ready(match takes_caller {
            None => GatewayAccess::Outsider,
            Some(false) => GatewayAccess::Member,
            Some(true) => GatewayAccess::WithCaller,
        }))
    }
}

impl RegionHandler<VerifySnapshot> for Region {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, _: VerifySnapshot) -> Self::Result {
        let (mut runs, pages) =
            (self.journal.inspect(|it| it.records().files().to_vec()), self.host.pages.clone());
        Box::pin(async move {
            while let Some(run) = runs.pop() {
                let mut next = Some(SnapshotCheck::default());
                // One chunk at a time, because entities that wake up need the same reader.
                while let Some(check) = next {
                    let file = run.file.clone();
                    match pages.on_reader(move || file.check(check)).await {
                        Some(Ok(further)) if run.file.damage().is_none() => next = further,
                        Some(_) | None => return false,
                    }
                }
            }
            true
        })
    }
}

impl RegionHandler<AskStoredKinds> for Region {
    type Result = ResponseFuture<Option<Vec<String>>>;

    fn handle(&mut self, AskStoredKinds { kinds }: AskStoredKinds) -> Self::Result {
        let Some(tenure) = self.owner.tenure() else {
            // Wakes a group that sleeps.
            self.host_elsewhere();
            return Box::pin(ready(None));
        };
        let (journal, pages) = (self.journal.clone(), self.host.pages.clone());
        Box::pin(async move {
            // An owner that was replaced lacks the latest entities.
            journal.replica().answer(Audience::Members, LeaderRequest::ReadIndex(Proof::Round)).await.ok()?;
            let mut stored = Vec::new();
            for kind in kinds {
                let (mut is_stored, table) = journal.inspect(|it| (stores(it, &kind), it.table().freeze()));
                let prefix = format!("{kind}/");
                if !is_stored && table.has_unconfirmed(&prefix) {
                    is_stored = pages.on_reader(move || table.has_record(&prefix)).await?.ok()?;
                }
                if is_stored {
                    stored.push(kind);
                }
            }
            journal.inspect(|it| it.succession().tenure() == tenure).then_some(stored)
        })
    }
}

/// Whether an entity of the kind has a record or a reminder, as far as memory and the counts show.
fn stores(journal: &mut Journal, kind: &str) -> bool {
    let outbox = journal.outbox();
    let fired = outbox.after(0).filter(|(number, _)| outbox.is_cancelled(*number).is_some());
    let reminders = outbox.reminders().map(|(_, posted)| posted);
    let is_reminded = fired.map(|(_, posted)| posted).chain(reminders).any(|it| kind_of(&it.to) == kind);
    let (table, prefix) = (journal.table(), format!("{kind}/"));
    is_reminded || table.counts().has_kind(kind) || table.has_in_memory(&prefix)
}
