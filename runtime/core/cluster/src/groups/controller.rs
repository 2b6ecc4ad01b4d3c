//! Lets a node run the groups that are in the list, and removes from it what was taken out.
//!
//! It looks when the list changes. A node that hears of no changes, because the first map's data is on others, looks from time to time.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use synod_actors::retry::Backoff;
use synod_protocols::LogIndex;
use synod_protocols::raft::Config;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::sleep;

use crate::groups::candidates::Candidates;
use crate::groups::directory::{Directory, Listed};
use crate::groups::readiness::GroupReadiness;
use crate::groups::running::{RunningGroups, StartedGroup};
use crate::kv::{Call, GROUP_KEYS, Kv, KvCause, KvError, KvLimits, Map};
use crate::node::Node;
use crate::replicated::{Group, ProgramChecks};
use crate::rows::Changes;
use crate::service_error::ServiceError;

/// How often a node looks that hears of no changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How often it looks while something is left to do. A group can be founded twice until it is marked.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long it waits when the list could not be read.
const PAUSE: Duration = Duration::from_millis(500);
/// How many groups are begun or ended at a time.
const CONCURRENT_MAX: usize = 64;

/// What it takes to keep a node's groups as the list has them.
pub(super) struct GroupController {
    pub(super) node: Node,
    pub(super) first: Kv,
    pub(super) directory: Directory,
    pub(super) candidates: Candidates,
    pub(super) limits: KvLimits,
    pub(super) running: Arc<RunningGroups>,
    pub(super) readiness: Arc<GroupReadiness>,
}

impl GroupController {
    /// Goes on until the first map has stopped, as it does with its node.
    pub(super) async fn keep(self) {
        let system = self.node.system();
        let mut changes = Changes::of(system, &self.first, GROUP_KEYS)
            .polling(system.pauses(Backoff::between(POLL_INTERVAL, POLL_INTERVAL)));
        while !self.has_ended().await {
            match self.look().await {
                Ok(done) => self.wait(&mut changes, done).await,
                Err(error) => {
                    tracing::debug!(node = %self.node.name(), %error, "the list of groups was not read");
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// Whether this node's replica of the first map is no more. Requests to it would go on to look for others.
    async fn has_ended(&self) -> bool {
        matches!(self.first.status().await, Err(KvError { cause: KvCause::Stopped, .. }))
    }

    /// Waits for a reason to look. What is not `done` is one after a while: room may come, of which no change tells.
    async fn wait(&self, changes: &mut Changes, done: bool) {
        let meeting = async {
            loop {
                self.running.meet(self.candidates.names().iter().map(node_id).collect());
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = meeting => {}
            () = changes.next() => {}
            () = self.running.asked() => {}
            () = sleep(RETRY_INTERVAL), if !done => {}
        }
    }

    /// Says whether all was done.
    async fn look(&self) -> Result<bool, KvError> {
        // First: what is listed from then on finds this node without a past.
        let known = match self.node.log_in_place_of_another() {
            Some(log) => self.directory.knows_log(self.node.name(), log).await?,
            None => None,
        };
        let listed = self.directory.groups().await?;
        self.running.retain(&listed);
        let founded = if listed.is_empty() { BTreeSet::new() } else { self.directory.founded().await? };
        let missing = listed.iter().filter(|group| !self.running.has(group));
        stream::iter(missing)
            .for_each_concurrent(CONCURRENT_MAX, |group| self.begin(group, known, &founded))
            .await;
        self.readiness.services.get_or_init(|| listed.iter().map(Listed::service).collect());
        let unmarked = listed.iter().filter(|group| !founded.contains(&group.service()));
        let marks: Vec<_> = unmarked.map(|group| self.mark(group)).collect();
        let are_marked = stream::iter(marks)
            .buffer_unordered(CONCURRENT_MAX)
            .fold(true, |all, done| ready(all && done))
            .await;
        // Read last: a group that was taken out meanwhile may just have been begun.
        let ended = self.directory.ended(self.node.name()).await?;
        stream::iter(ended)
            .map(|service| async move { self.end(&service).await })
            .buffer_unordered(CONCURRENT_MAX)
            .try_fold(are_marked, |all, done| ready(Ok(all && done)))
            .await
    }

    /// Notes that a group has a leader, if this node is that leader. `false` if this node may have to do that later.
    async fn mark(&self, group: &Listed) -> bool {
        let Some(StartedGroup { kv: Some(kv), is_founder, .. }) = self.running.named(&group.name) else {
            return true;
        };
        let Some(standing) = kv.replicated().map(|it| it.replica().shared.standing().get()) else {
            return true;
        };
        match standing.leader {
            Some(leader) if leader == self.node.id() => {
                self.directory.mark_founded(group, Call::default()).await.is_ok()
            }
            Some(_) => false,
            None => !is_founder,
        }
    }

    /// Runs a group, in which this node waits to be taken in unless it is a founder. It is tried once: a replica does not begin twice in
    /// the life of a process. `known` is the index from which on the list knows this node's log, if that replaces a lost one.
    async fn begin(&self, group: &Listed, known: Option<LogIndex>, founded: &BTreeSet<String>) {
        let begun = self.replica(group, known, founded).await;
        match &begun {
            Ok(_) => tracing::info!(node = %self.node.name(), group = group.name, "the group runs here"),
            Err(error) => {
                tracing::error!(node = %self.node.name(), group = group.name, %error, "the group does not run here");
            }
        }
        self.running.insert(group, self.node.name(), begun.ok());
    }

    async fn replica(
        &self,
        group: &Listed,
        known: Option<LogIndex>,
        founded: &BTreeSet<String>,
    ) -> Result<Kv, ServiceError> {
        let (voters, witnesses) = (&group.founders.voters, &group.founders.witnesses);
        let everybody = self.candidates.names();
        let others = everybody.iter().filter(|name| !voters.contains(name) && !witnesses.contains(name));
        let mut members = Group::of(voters.iter().map(PeerName::as_str))
            .witnesses(witnesses.iter().map(PeerName::as_str))
            .others(others.map(PeerName::as_str));
        members.is_younger_than_log = known.is_some_and(|known| known < group.index);
        let (service, is_founded) = (group.service(), founded.contains(&group.service()));
        // Founders that lost their disks would found the group again. A replica with a log takes its voters from there.
        let adjust = move |config: &mut Config| {
            if is_founded && !config.witness {
                (config.voters, config.witnesses) = Default::default();
            }
        };
        let replicated = self
            .node
            .replicated_with(&service, &members, Map::default(), ProgramChecks::default(), adjust)
            .await?;
        Ok(Kv::new(replicated, self.limits))
    }

    /// Removes what the node has of a service, and says so in the list; `false` when it could not be removed.
    async fn end(&self, service: &str) -> Result<bool, KvError> {
        match self.node.remove_replicated(service).await {
            Ok(removed) => {
                if removed {
                    tracing::info!(node = %self.node.name(), service, "the group was removed from here");
                }
                self.directory.forget(self.node.name(), service).await?;
                Ok(true)
            }
            Err(error) => {
                tracing::error!(node = %self.node.name(), service, %error, "the group is not removed from here yet");
                Ok(false)
            }
        }
    }
}
