//! Holds up a node's readiness until it votes in the stores of registers of which it is a member.
//!
//! A member on its own disk has nothing to catch up on, because each request asks a majority.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use synod_actors::actor::ActorSystem;
use synod_protocols::paxos::registers::Standing;
use synod_wire::address::node_id;
use tokio::time::{Instant, timeout};

use crate::members::Cluster;
use crate::node::{Node, Problem, ProblemKind, Service};
use crate::registers::founding::{StoreFounding, stores_with};
use crate::registers::key::PROBE_KEY;
use crate::registers::status::LOST_FOUNDER;
use crate::registers::stores::Stores;
use crate::replicated::QUORUM_GRACE;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// One store, which may still be starting.
pub(super) struct RegisterReadiness {
    system: ActorSystem,
    name: String,
    started: Instant,
    /// It stays set while the rollout restarts the other members.
    awaits_rollout: AtomicBool,
    is_done: AtomicBool,
}

impl Service for RegisterReadiness {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(async move {
            if self.is_done.load(Ordering::Relaxed) || self.is_exempt().await == Some(true) {
                return Ok(());
            }
            if self.counts().await == Some(true) {
                self.is_done.store(true, Ordering::Relaxed);
                return Ok(());
            }
            let text = format!(
                "this node waits for the other members of the registers of {}, or for its copy",
                self.name
            );
            Err(Problem::new("registers", text).of_kind(ProblemKind::CopyBehind))
        })
    }
}

impl RegisterReadiness {
    pub(super) fn add(node: &Node, name: &str) {
        let (system, name, started) = (node.system().clone(), name.to_owned(), Instant::now());
        node.add_service(Arc::new(Self {
            system,
            name,
            started,
            awaits_rollout: false.into(),
            is_done: false.into(),
        }));
    }

    /// Whether it waits only for a rollout. That ends if a member turns out to know an earlier disk.
    async fn is_exempt(&self) -> Option<bool> {
        let registers = Node::around(&self.system)?.service::<Stores>()?.get(&self.name)?;
        let awaits_rollout = self.awaits_rollout.load(Ordering::Relaxed);
        Some(awaits_rollout && registers.stand().await.ok()?.standing == Some(Standing::Newcomer))
    }

    /// Whether the first map records the store's founding, or does not answer.
    async fn may_have_begun(&self, node: &Node) -> bool {
        let Ok(cluster) = node.cluster() else { return false };
        let begun = timeout(PROBE_TIMEOUT / 2, stores_with(cluster.map(), StoreFounding::has_begun)).await;
        !matches!(begun, Ok(Ok(names)) if !names.contains(&self.name))
    }

    /// Whether this node votes, or is no member. Also finds out whether it waits for a rollout.
    async fn counts(&self) -> Option<bool> {
        let node = Node::around(&self.system)?;
        let registers = node.service::<Stores>()?.get(&self.name)?;
        // Before the request, so that these members have had the time to answer.
        let peers = self.system.core.links.peers();
        // Only a request tells an empty node who the members are now.
        let votes = registers.stand().await.ok()?.standing == Some(Standing::Voter);
        let answers =
            votes || timeout(PROBE_TIMEOUT, registers.get(PROBE_KEY)).await.is_ok_and(|it| it.is_ok());
        let status = registers.stand().await.ok()?;
        if status.members.nodes().any(|member| member == node.id()) {
            let is_up = |id| peers.iter().any(|(name, is_linked)| *is_linked && node_id(name) == id);
            // If all are up and none knows an earlier disk of this node, a rollout has yet to give some the store.
            let awaits_rollout = status.standing == Some(Standing::Newcomer)
                && status.members.epoch() == 0
                && !node.is_disk_new()
                && self.started.elapsed() >= QUORUM_GRACE
                && status.members.nodes().all(|member| member == node.id() || is_up(member))
                && (answers || !self.may_have_begun(&node).await);
            self.awaits_rollout.fetch_or(awaits_rollout, Ordering::Relaxed);
            // The node may have restarted while it got its copy, which the change of members waits for.
            let had_copy = !node.is_disk_new() && !status.members.is_changing();
            let has_copy = had_copy || status.is_settled || status.members.epoch() == 0;
            return Some(status.standing == Some(Standing::Voter) && has_copy);
        }
        // A founder that joins on an empty disk leaves itself out of the first members, until `Cluster::entrust` begins an epoch.
        let is_overlooked = |cluster: Cluster| {
            let founders: BTreeSet<_> = cluster.founders().voters.iter().map(node_id).collect();
            cluster.known_status().voters.contains(node.name()) && status.members.nodes().eq(founders)
        };
        if self.name == "default" && status.members.epoch() == 0 && node.cluster().is_ok_and(is_overlooked) {
            return Some(false);
        }
        let is_lost = status.members.nodes().any(|member| member == LOST_FOUNDER)
            && node.cluster().is_ok_and(|cluster| cluster.view().members.len() == 1);
        Some(answers || is_lost || !node.is_disk_new())
    }
}
