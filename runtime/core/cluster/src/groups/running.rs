//! The groups that this node runs, for those who ask it for one and for the controller that begins and ends them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::boxed_join::join_all;
use synod_protocols::NodeId;
use synod_transport::PeerName;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::groups::directory::Listed;
use crate::kv::{Consistency, Kv};
use crate::node::{Problem, Service};

/// How long a group without a known leader may take to answer a read before it is reported.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The groups of one node, by name.
#[derive(Debug, Default)]
pub(super) struct RunningGroups {
    groups: watch::Sender<BTreeMap<String, StartedGroup>>,
    asked: Notify,
    /// The nodes that all of them were told of last.
    candidates: Mutex<BTreeSet<NodeId>>,
}

/// A group that this node was to begin.
#[derive(Clone, Debug)]
pub(super) struct StartedGroup {
    service: String,
    /// `None` when it could not.
    pub(super) kv: Option<Kv>,
    pub(super) is_founder: bool,
}

impl Service for RunningGroups {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let groups = self.groups.borrow().clone();
        let report = |(name, begun): (String, StartedGroup)| async move {
            Some(Problem::new("groups", format!("the group {name} {}", begun.trouble().await?)))
        };
        Box::pin(
            async move { join_all(groups.into_iter().map(report)).await.into_iter().flatten().collect() },
        )
    }
}

impl StartedGroup {
    /// What is wrong with the group. Nodes that never were its members leave that to the others.
    async fn trouble(&self) -> Option<&'static str> {
        let Some(kv) = &self.kv else { return Some("does not run on this node: the node's log says why") };
        if kv.replicated()?.replica().shared.standing().get().leader.is_some() {
            return None;
        }
        let status = kv.status().await.ok()?;
        if !self.is_founder && status.membership.member(status.id).is_none() {
            return None;
        }
        // A node that was removed knows no leader either.
        let answers = timeout(PROBE_TIMEOUT, kv.get("ready", Consistency::Linearizable)).await;
        (!answers.is_ok_and(|read| read.is_ok()))
            .then_some("has no leader: most of its voters are down or lost their disks")
    }
}

impl RunningGroups {
    pub(super) fn insert(&self, group: &Listed, own: &PeerName, kv: Option<Kv>) {
        let begun =
            StartedGroup { service: group.service(), kv, is_founder: group.founders.voters.contains(own) };
        self.groups.send_modify(|groups| drop(groups.insert(group.name.clone(), begun)));
        self.candidates.lock().clear();
    }

    /// Tells the groups whom to ask for their leaders. Their votes may move to nodes that have joined since they began here.
    pub(super) fn meet(&self, candidates: BTreeSet<NodeId>) {
        if std::mem::replace(&mut *self.candidates.lock(), candidates.clone()) != candidates {
            let groups = self.groups.borrow();
            groups.values().filter_map(|begun| begun.kv.as_ref()).for_each(|kv| kv.meet(&candidates));
        }
    }

    /// Drops every group that is not in the list.
    pub(super) fn retain(&self, listed: &[Listed]) {
        let is_listed = |name: &String, begun: &mut StartedGroup| {
            listed.iter().any(|group| group.name == *name && group.service() == begun.service)
        };
        self.groups.send_modify(|groups| groups.retain(is_listed));
    }

    /// Lets the controller look at the list.
    pub(super) fn ask(&self) {
        self.asked.notify_one();
    }

    /// The group of this name, whichever it is.
    pub(super) fn named(&self, name: &str) -> Option<StartedGroup> {
        self.groups.borrow().get(name).cloned()
    }

    /// Whether this very group was begun.
    pub(super) fn has(&self, group: &Listed) -> bool {
        self.groups.borrow().get(&group.name).is_some_and(|begun| begun.service == group.service())
    }

    /// Completes when somebody wants the controller to look at the list.
    pub(super) async fn asked(&self) {
        self.asked.notified().await;
    }

    /// Completes when this very group was begun.
    pub(super) async fn begun(&self, group: &Listed) -> StartedGroup {
        let service = group.service();
        let here = |groups: &BTreeMap<String, StartedGroup>| {
            groups.get(&group.name).filter(|begun| begun.service == service).cloned()
        };
        let mut groups = self.groups.subscribe();
        loop {
            if let Some(begun) = here(&groups.borrow_and_update()) {
                return begun;
            }
            // The sender lives as long as `self`.
            let _ = groups.changed().await;
        }
    }

    /// Completes when this very group is reached no more.
    pub(super) async fn gone(&self, group: &Listed) {
        let mut groups = self.groups.subscribe();
        while self.has(group) {
            // As above.
            let _ = groups.changed().await;
        }
    }
}
