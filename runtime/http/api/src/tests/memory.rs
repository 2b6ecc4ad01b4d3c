//! A node in memory that obeys the contract of the map on one thread of changes, and fails when told to.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::ready;
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{FutureExt, StreamExt};
use synod::node::{Founders, GroupError, Listed};
use synod::protocols::{LogIndex, NodeId};
use synod::services::kv::{
    Call, Consistency, DeleteOutcome, Event, EventKind, Expect, KeyValue, KvCause, KvError, LeaseId,
    Operation, OperationResult, Put, PutOutcome, Range, Read, Txn, TxnOutcome, Versioned,
};
use synod::services::members::{ClusterMember, ClusterStatus, DepartureError, MemberState};
use synod::services::replicated::{NoSuccessor, ReplicaCause, ReplicaError, Unfit};
use synod::telemetry::Metrics;
use synod::transport::PeerName;
use tokio::sync::watch;

use crate::backend::roster::{Members, Roster};
use crate::backend::service::{Answer, Backup, Map, Service, Unchanged};
use crate::backend::status::{Role, Status};

#[derive(Default)]
struct State {
    rows: BTreeMap<String, Versioned>,
    history: Vec<Event>,
    answered: BTreeMap<String, PutOutcome>,
    oldest: u64,
    failure: Option<KvError>,
    calls: Vec<Call>,
    reads: Vec<(Consistency, Duration)>,
    ttls: Vec<Option<Duration>>,
    /// `None` for one that has ended.
    leases: Vec<Option<Duration>>,
    stuck: bool,
    /// What the leader has committed, where that is more than the history here.
    committed: u64,
    members: Roster,
    change_deadline: Duration,
    groups: BTreeMap<String, (Listed, Arc<Memory>)>,
    cluster: ClusterStatus,
}

pub(super) struct Memory {
    state: Arc<Mutex<State>>,
    changed: watch::Sender<u64>,
    pub(super) status: Mutex<Result<Status, String>>,
    metrics: Metrics,
}

impl Memory {
    pub(super) fn set_cluster(&self, cluster: ClusterStatus) {
        self.state.lock().unwrap().cluster = cluster;
    }

    pub(super) fn new() -> Arc<Self> {
        let status = Status {
            node: "node-1".into(),
            cluster: "test".into(),
            pid: 7,
            role: Role::Leader,
            leader: Some("node-1".into()),
            term: 3,
            commit_index: 0,
            applied_index: 0,
            members: vec!["node-1".into(), "node-2".into()],
            disk_full: false,
            set_aside: Vec::new(),
            uncounted: Vec::new(),
            uptime_ms: 12,
            links: Vec::new(),
        };
        Arc::new(Self {
            state: Arc::default(),
            changed: watch::Sender::new(0),
            status: Mutex::new(Ok(status)),
            metrics: Metrics::default(),
        })
    }

    pub(super) fn fail(&self, failure: KvError) {
        self.state.lock().unwrap().failure = Some(failure);
    }

    pub(super) fn hang(&self) {
        self.state.lock().unwrap().stuck = true;
    }

    pub(super) fn commit_elsewhere(&self, index: u64) {
        self.state.lock().unwrap().committed = index;
    }

    pub(super) fn forget_before(&self, oldest: u64) {
        self.state.lock().unwrap().oldest = oldest;
    }

    pub(super) fn last_call(&self) -> Call {
        self.state.lock().unwrap().calls.last().cloned().expect("there was a call")
    }

    pub(super) fn last_change_deadline(&self) -> Duration {
        self.state.lock().unwrap().change_deadline
    }

    pub(super) fn last_ttl(&self) -> Option<Duration> {
        *self.state.lock().unwrap().ttls.last().expect("there was a put")
    }

    pub(super) fn last_read(&self) -> Consistency {
        self.state.lock().unwrap().reads.last().expect("there was a read").0
    }

    pub(super) fn last_read_deadline(&self) -> Duration {
        self.state.lock().unwrap().reads.last().expect("there was a read").1
    }

    /// Several puts as one change.
    pub(super) fn transact(&self, keys: &[&str]) {
        let mut state = self.state.lock().unwrap();
        let index = state.next();
        for key in keys {
            state.change(index, key, Some(bytes::Bytes::from_static(b"t")), EventKind::Put);
        }
        self.changed.send_replace(index.0);
    }
}

impl State {
    fn lease(&mut self, LeaseId(lease): LeaseId) -> Result<&mut Option<Duration>, KvError> {
        let known = self.leases.get_mut((lease as usize).wrapping_sub(1));
        known.filter(|lease| lease.is_some()).ok_or(KvError::not_executed(KvCause::LeaseUnknown))
    }

    fn next(&self) -> LogIndex {
        LogIndex(self.history.last().map_or(1, |event| event.index.0 + 1))
    }

    fn change(&mut self, index: LogIndex, key: &str, value: Option<bytes::Bytes>, kind: EventKind) {
        match &value {
            Some(value) => self.rows.insert(key.to_owned(), Versioned { value: value.clone(), index }),
            None => self.rows.remove(key),
        };
        self.history.push(Event { key: key.to_owned(), value, index, kind });
    }

    fn holds(&self, key: &str, expect: &Expect) -> bool {
        let present = self.rows.get(key);
        match expect {
            Expect::Any => true,
            Expect::Absent => present.is_none(),
            Expect::Value(value) => present.is_some_and(|row| row.value == *value),
            Expect::Index(index) => present.is_some_and(|row| row.index == *index),
        }
    }

    fn put(&mut self, put: Put, call: &Call) -> Result<PutOutcome, KvError> {
        self.calls.push(call.clone());
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        if let Some(outcome) = call.idempotency_key.as_ref().and_then(|key| self.answered.get(key)) {
            return Ok(outcome.clone());
        }
        let index = self.next();
        let present = self.rows.get(&put.key).cloned();
        let outcome = if !self.holds(&put.key, &put.expect) {
            PutOutcome::Conflict { present, index }
        } else {
            self.change(index, &put.key, Some(put.value), EventKind::Put);
            if present.is_some() { PutOutcome::Replaced { index } } else { PutOutcome::Created { index } }
        };
        if let Some(key) = &call.idempotency_key {
            self.answered.insert(key.clone(), outcome.clone());
        }
        Ok(outcome)
    }

    fn delete(&mut self, key: &str, expect: &Expect, call: Call) -> Result<DeleteOutcome, KvError> {
        self.calls.push(call);
        let index = self.next();
        let present = self.rows.get(key).cloned();
        if !self.holds(key, expect) {
            return Ok(DeleteOutcome::Conflict { present, index });
        }
        if present.is_none() {
            return Ok(DeleteOutcome::Absent { index });
        }
        self.change(index, key, None, EventKind::Delete);
        Ok(DeleteOutcome::Deleted { index })
    }
}

impl Service for Memory {
    fn map(&self) -> &dyn Map {
        self
    }

    fn status(&self) -> Answer<Status, String> {
        if self.state.lock().unwrap().stuck {
            return std::future::pending().boxed_local();
        }
        ready(self.status.lock().unwrap().clone()).boxed_local()
    }

    /// Two pieces, of which the second does not come while the node fails.
    fn backup(&self, _deadline: Duration) -> Answer<Backup> {
        let state = self.state.lock().unwrap();
        let second = if state.stuck { Err(io::Error::other("the disk")) } else { Ok("two".into()) };
        let pieces = stream::iter([Ok("one, ".into()), second]).boxed_local();
        let index = LogIndex(state.next().0 - 1);
        ready(Ok(Backup { index, length: 8, pieces })).boxed_local()
    }

    fn snapshot(&self) -> Answer<LogIndex> {
        let state = self.state.lock().unwrap();
        if state.stuck {
            return std::future::pending().boxed_local();
        }
        ready(Ok(LogIndex(state.next().0 - 1))).boxed_local()
    }

    fn members(&self) -> Answer<Members, String> {
        let state = self.state.lock().unwrap();
        if state.stuck {
            return std::future::pending().boxed_local();
        }
        let members = state.members.clone();
        let disks = BTreeMap::new();
        ready(Ok(Members {
            index: 7,
            members,
            leaving: Vec::new(),
            goal: None,
            disks,
            uncounted: Vec::new(),
        }))
        .boxed_local()
    }

    /// Takes what it is told, unless nobody would hold the data.
    fn change_members(&self, wanted: Roster, deadline: Duration) -> Answer<LogIndex, Unchanged> {
        if wanted.voters.is_empty() {
            let cause = ReplicaCause::Members(Unfit::NoVoter);
            let unchanged = Unchanged::new(ReplicaError::not_executed(cause), |node| node.to_string());
            return ready(Err(unchanged)).boxed_local();
        }
        let mut state = self.state.lock().unwrap();
        (state.members, state.change_deadline) = (wanted, deadline);
        ready(Ok(LogIndex(8))).boxed_local()
    }

    /// Lets anybody lead but one, which is a learner.
    fn transfer(&self, to: Option<String>, _deadline: Duration) -> Answer<String, Unchanged> {
        if to.as_deref() == Some("learner") {
            let cause = ReplicaCause::Successor(NoSuccessor::Learner(NodeId(4)));
            let unchanged =
                Unchanged::new(ReplicaError::not_executed(cause), |node| format!("node-{}", node.0));
            return ready(Err(unchanged)).boxed_local();
        }
        ready(Ok(to.unwrap_or_else(|| "node-2".into()))).boxed_local()
    }

    fn group(&self, name: String, _deadline: Duration) -> Answer<Option<Arc<dyn Service>>, GroupError> {
        let found = self.state.lock().unwrap().groups.get(&name).map(|(_, memory)| memory.clone());
        ready(Ok(found.map(|memory| memory as Arc<dyn Service>))).boxed_local()
    }

    fn nodes(&self, _after: u64, _deadline: Duration) -> Answer<ClusterStatus, Infallible> {
        ready(Ok(self.state.lock().unwrap().cluster.clone())).boxed_local()
    }

    fn remove_node(&self, name: String) -> Answer<ClusterMember, DepartureError> {
        let cluster = &mut self.state.lock().unwrap().cluster;
        let found = PeerName::new(&name).and_then(|name| cluster.view.members.get_mut(&name));
        let removed = found.map(|member| {
            member.state = MemberState::Removed;
            member.clone()
        });
        ready(removed.ok_or(DepartureError::Unknown(name))).boxed_local()
    }

    fn groups(&self) -> Answer<Vec<Listed>, GroupError> {
        let state = self.state.lock().unwrap();
        ready(Ok(state.groups.values().map(|(group, _)| group.clone()).collect())).boxed_local()
    }

    /// Takes whatever it is told, unless it has a group of the name that others have founded.
    fn add_group(
        &self,
        name: String,
        founders: Option<Founders>,
        _deadline: Duration,
    ) -> Answer<(Listed, bool), GroupError> {
        let mut state = self.state.lock().unwrap();
        let group = Listed { name: name.clone(), founders: founders.unwrap_or_default(), index: LogIndex(9) };
        let answer = match state.groups.get(&name) {
            Some((present, _)) if *present == group => Ok((group, false)),
            Some(_) => Err(GroupError::Taken(name)),
            None => {
                state.groups.insert(name, (group.clone(), Self::new()));
                Ok((group, true))
            }
        };
        ready(answer).boxed_local()
    }

    fn remove_group(
        &self,
        name: String,
        index: Option<LogIndex>,
        _deadline: Duration,
    ) -> Answer<bool, GroupError> {
        let mut state = self.state.lock().unwrap();
        let is_meant = |group: &Listed| index.is_none_or(|index| index == group.index);
        let removed = state.groups.get(&name).is_some_and(|(group, _)| is_meant(group));
        if removed {
            state.groups.remove(&name);
        }
        ready(Ok(removed)).boxed_local()
    }

    fn metrics(&self) -> &Metrics {
        &self.metrics
    }
}

impl Map for Memory {
    fn put(&self, put: Put, ttl: Option<Duration>, call: Call) -> Answer<PutOutcome> {
        let mut state = self.state.lock().unwrap();
        state.ttls.push(ttl);
        let outcome = state.put(put, &call);
        self.changed.send_replace(state.next().0);
        ready(outcome).boxed_local()
    }

    fn grant(&self, ttl: Duration, call: Call) -> Answer<LeaseId> {
        let mut state = self.state.lock().unwrap();
        state.calls.push(call);
        state.leases.push(Some(ttl));
        ready(Ok(LeaseId(state.leases.len() as u64))).boxed_local()
    }

    fn keep_alive(&self, lease: LeaseId, call: Call) -> Answer<()> {
        let mut state = self.state.lock().unwrap();
        state.calls.push(call);
        ready(state.lease(lease).map(drop)).boxed_local()
    }

    fn revoke(&self, lease: LeaseId, call: Call) -> Answer<()> {
        let mut state = self.state.lock().unwrap();
        state.calls.push(call);
        ready(state.lease(lease).map(|lease| *lease = None)).boxed_local()
    }

    fn delete(&self, key: String, expect: Expect, call: Call) -> Answer<DeleteOutcome> {
        let mut state = self.state.lock().unwrap();
        let outcome = state.delete(&key, &expect, call);
        self.changed.send_replace(state.next().0);
        ready(outcome).boxed_local()
    }

    fn txn(&self, txn: Txn, call: Call) -> Answer<TxnOutcome> {
        let mut state = self.state.lock().unwrap();
        state.calls.push(call);
        let index = state.next();
        let succeeded = txn.compare.iter().all(|compare| state.holds(&compare.key, &compare.expect));
        let mut results = Vec::new();
        for operation in if succeeded { txn.then } else { txn.otherwise } {
            results.push(match operation {
                Operation::Put { key, value, .. } => {
                    let created = !state.rows.contains_key(&key);
                    state.change(index, &key, Some(value), EventKind::Put);
                    OperationResult::Put { created }
                }
                Operation::Delete { key } => {
                    let existed = state.rows.contains_key(&key);
                    state.change(index, &key, None, EventKind::Delete);
                    OperationResult::Delete { existed }
                }
                Operation::Get { key } => OperationResult::Get(state.rows.get(&key).cloned()),
            });
        }
        ready(Ok(TxnOutcome { succeeded, results, index })).boxed_local()
    }

    fn get(
        &self,
        key: String,
        consistency: Consistency,
        deadline: Duration,
    ) -> Answer<Read<Option<Versioned>>> {
        let mut state = self.state.lock().unwrap();
        state.reads.push((consistency, deadline));
        if state.stuck {
            return std::future::pending().boxed_local();
        }
        let index = state.next().previous().max(LogIndex(state.committed));
        ready(Ok(Read { value: state.rows.get(&key).cloned(), index })).boxed_local()
    }

    fn range(
        &self,
        range: Range,
        consistency: Consistency,
        deadline: Duration,
    ) -> Answer<Read<Vec<KeyValue>>> {
        let mut state = self.state.lock().unwrap();
        state.reads.push((consistency, deadline));
        if state.stuck {
            return std::future::pending().boxed_local();
        }
        let rows = state.rows.iter().filter(|(key, _)| key.starts_with(&range.prefix));
        let rows = rows.filter(|(key, _)| range.after.as_ref().is_none_or(|after| *key > after));
        let row = |(key, row): (&String, &Versioned)| KeyValue {
            key: key.clone(),
            value: row.value.clone(),
            index: row.index,
        };
        let value = rows.map(row).take(range.limit).collect();
        ready(Ok(Read { value, index: state.next().previous() })).boxed_local()
    }

    fn watch(
        &self,
        prefix: &str,
        from: Option<LogIndex>,
    ) -> Result<LocalBoxStream<'static, Result<Event, KvError>>, KvError> {
        let shared = self.state.clone();
        let state = shared.lock().unwrap();
        if let Some(from) = from.filter(|from| from.0 < state.oldest) {
            let _ = from;
            return Err(KvError::not_executed(KvCause::Compacted { oldest: LogIndex(state.oldest) }));
        }
        let first = state.history.iter().position(|event| from.is_some_and(|from| event.index >= from));
        let next = first.unwrap_or(state.history.len());
        drop(state);
        let follow = (shared, self.changed.subscribe(), next);
        let prefix = prefix.to_owned();
        let events = stream::unfold(follow, |(state, mut changed, next)| async move {
            loop {
                let event = state.lock().unwrap().history.get(next).cloned();
                if let Some(event) = event {
                    return Some((event, (state, changed, next + 1)));
                }
                changed.changed().await.ok()?;
            }
        });
        let events = events.filter(move |event| ready(event.key.starts_with(&prefix)));
        Ok(events.map(Ok).boxed_local())
    }
}
