//! One request for a page: its parameters, its client's rights, and the members that did not answer it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod::Node;
use synod::protocols::vec_map::VecMap;
use synod::services::entities::{Entities, Pools};
use synod::services::members::Cluster;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::recording::recorder::wall_ms;
use crate::reports::messages::Question;
use crate::reports::survey::{MemberReports, RecentSurveys, Silence};

/// How long a node that uses no entities looks for the pools of the cluster.
const POOLS_TIMEOUT: Duration = Duration::from_millis(200);
/// The size of the statuses of all members together, and the least that a member may use.
const STATUS_BYTES: (usize, usize) = (1 << 20, 8 << 10);

pub(super) struct PageRequest<'a> {
    pub(super) node: &'a Node,
    pub(super) cluster: Cluster,
    pub(super) surveys: Arc<RecentSurveys>,
    pub(super) parameters: BTreeMap<String, String>,
    pub(super) may_read: &'a dyn Fn(&str) -> bool,
    pub(super) silent: RefCell<BTreeMap<String, Silence>>,
}

/// The status of each service, by node and then by service. A node may also have the key `OWN_SERVICES`.
pub(super) type NodeStatuses = VecMap<String, BTreeMap<String, Value>>;

impl PageRequest<'_> {
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    /// Whether the client has this right, if one is needed.
    pub(super) fn may_see(&self, right: Option<&str>) -> bool {
        right.is_none_or(self.may_read)
    }

    /// Whether problems and statuses may name all kinds, documents and stores to the client.
    pub(super) fn may_see_all_names(&self) -> bool {
        (self.may_read)("")
    }

    /// The reports by node. With the parameter `node`, only that one's.
    pub(super) async fn ask<T: DeserializeOwned>(&self, question: Question) -> VecMap<String, T> {
        let MemberReports { mut answers, silent } =
            self.surveys.ask(self.node, &self.cluster, question).await;
        self.silent.borrow_mut().extend(silent);
        answers.retain(|name, _| self.parameter("node").is_none_or(|wanted| wanted == name));
        answers
    }

    pub(super) async fn statuses(&self) -> NodeStatuses {
        self.ask(Question::Statuses { bytes_max: self.share(STATUS_BYTES), lists_own: true }).await
    }

    /// Each member's part of a total, but no less than a minimum.
    pub(super) fn share(&self, (total, least): (usize, usize)) -> usize {
        least.max(total / self.cluster.view().present().count().max(1))
    }

    pub(super) async fn pools(&self) -> Vec<Arc<Entities>> {
        let Some(pools) = self.node.service::<Pools>() else { return Vec::new() };
        if pools.known().is_empty() {
            // Without a majority the search takes longer than a page may, so it goes on for the next one.
            let ((done, is_done), searched) = (oneshot::channel(), pools.clone());
            self.cluster.spawn_task(async move { drop(done.send(searched.all().await)) });
            let _late = timeout(POOLS_TIMEOUT, is_done).await;
        }
        pools.known()
    }

    /// The rows of pools, or null if this node could not find out whether there are any.
    pub(super) fn pool_rows(&self, rows: Vec<impl Into<Value>>) -> Value {
        let is_empty = |pools: Arc<Pools>| pools.has_listing() && pools.known().is_empty();
        if rows.is_empty() && !self.node.service().is_some_and(is_empty) { Value::Null } else { rows.into() }
    }

    /// Adds the fields that every answer has.
    pub(super) fn complete(&self, mut page: Value) -> Value {
        let silent = self.silent.borrow();
        page["silent"] =
            silent.iter().map(|(node, reason)| json!({ "node": node, "reason": reason })).collect();
        page["cluster"] = self.cluster.name().into();
        page["node"] = self.node.name().as_str().into();
        page["now_ms"] = wall_ms(self.node).into();
        page
    }
}
