//! The typed handle of the map: checks what callers ask, and hands it to the replicas, one of which may be this node's.
//! Not the map itself; a clone of the handle costs a few reference counts.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_protocols::raft::Status;
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::idempotency_tag;
use tokio::time::Instant;

use crate::kv::command::{Answer, Command, Query, Reply};
use crate::kv::error::{KvCause, KvError};
use crate::kv::limits::KvLimits;
use crate::kv::map::{Map, TXN_READ_BYTES};
use crate::kv::model::{
    Call, Consistency, DeleteOutcome, Expect, KeyValue, LeaseId, Put, PutOutcome, Range, Read, Txn,
    TxnOutcome, Versioned,
};
use crate::kv::uncounted::Uncounted;
use crate::kv::watch::WatchStream;
use crate::replicated::{Backup, CATCH_UP_TIMEOUT, DEADLINE, Overview, Proof, Remote, Replicated};

/// A replicated ordered map from text to bytes. Any member answers, and any client of a cluster that opened it to clients. `Cluster` has an example.
#[derive(Clone, Debug)]
pub struct Kv {
    service: MapLocation,
    pub(super) limits: KvLimits,
    uncounted: Uncounted,
}

/// Whether a replica that stands so is told changes. One that was removed while it was cut off does not know that, but knows no leader.
pub(crate) fn receives_changes(status: &Status) -> bool {
    let member = status.membership.members().get(&status.id);
    status.leader.is_some() && member.is_some_and(|member| member.duty.holds_data())
}

/// Like [`receives_changes`], but not for an empty replica. A voter that lost its disk knows the leader, and gets no entries until it is replaced.
pub(crate) fn receives_entries(status: &Status) -> bool {
    receives_changes(status) && status.last_index > LogIndex::ZERO
}

/// Whether this node has a replica of the map, or only other nodes have.
#[derive(Clone, Debug)]
enum MapLocation {
    Here(Replicated<Map>),
    Elsewhere(Remote<Map>),
}

impl Kv {
    /// The map that `replicated` holds.
    #[must_use]
    pub fn new(replicated: Replicated<Map>, limits: KvLimits) -> Self {
        Self { service: MapLocation::Here(replicated), limits, uncounted: Uncounted::default() }
    }

    /// The map of other nodes, which `remote` reaches.
    #[must_use]
    pub fn remote(remote: Remote<Map>, limits: KvLimits) -> Self {
        Self { service: MapLocation::Elsewhere(remote), limits, uncounted: Uncounted::default() }
    }

    /// Writes a key.
    ///
    /// # Errors
    /// [`KvError`] says what was wrong and whether the write may have taken place.
    pub async fn put(&self, put: Put, call: Call) -> Result<PutOutcome, KvError> {
        self.write(&Command::Put(put), call).await
    }

    /// Writes a key that vanishes once `ttl` of log time has passed, unless it is written again before. It has a lease of its own, whatever
    /// `put` names, which ends with it.
    ///
    /// # Errors
    /// [`KvError`] says what was wrong and whether the write may have taken place.
    pub async fn put_for(&self, put: Put, ttl: Duration, call: Call) -> Result<PutOutcome, KvError> {
        let Put { key, value, expect, lease: _ } = put;
        self.write(&Command::PutFor { key, value, expect, ttl }, call).await
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// [`KvError`] says what was wrong and whether the deletion may have taken place.
    pub async fn delete(&self, key: &str, expect: Expect, call: Call) -> Result<DeleteOutcome, KvError> {
        let until = Instant::now() + call.deadline;
        match self.execute(&Command::Delete { key: key.to_owned(), expect }, call).await {
            Ok(Reply::Delete(outcome)) => Ok(outcome),
            Ok(reply) => Err(refusal(&reply)),
            // As with a put.
            Err(KvError { cause: KvCause::AnswerNotKept, .. }) => {
                let Read { value: present, index } = self.present(key, until).await?;
                Ok(DeleteOutcome::Conflict { present, index })
            }
            Err(error) => Err(error),
        }
    }

    /// Does several steps as one, if conditions hold.
    ///
    /// # Errors
    /// [`KvError`] says what was wrong and whether the transaction may have taken place.
    pub async fn txn(&self, txn: Txn, call: Call) -> Result<TxnOutcome, KvError> {
        match self.execute(&Command::Txn(txn), call).await? {
            Reply::Txn(outcome) => Ok(outcome),
            reply => Err(refusal(&reply)),
        }
    }

    /// Reads a key, within five seconds.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    pub async fn get(&self, key: &str, consistency: Consistency) -> Result<Read<Option<Versioned>>, KvError> {
        self.get_within(DEADLINE, key, consistency).await
    }

    /// Reads a key, within `deadline`.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    pub async fn get_within(
        &self,
        deadline: Duration,
        key: &str,
        consistency: Consistency,
    ) -> Result<Read<Option<Versioned>>, KvError> {
        self.limits.check_key(key)?;
        self.read(key, consistency, deadline).await
    }

    /// Reads keys in order, within five seconds. An empty page is surely the last; a short one may have been cut at 1 MiB.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    pub async fn range(
        &self,
        range: Range,
        consistency: Consistency,
    ) -> Result<Read<Vec<KeyValue>>, KvError> {
        self.range_within(DEADLINE, range, consistency).await
    }

    /// As [`Kv::range`], within `deadline`.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    pub async fn range_within(
        &self,
        deadline: Duration,
        range: Range,
        consistency: Consistency,
    ) -> Result<Read<Vec<KeyValue>>, KvError> {
        let Read { value, index } = self.query(Query::Range(range), consistency, deadline).await?;
        match value {
            Answer::Rows(value) => Ok(Read { value, index }),
            Answer::Value(_) | Answer::Several(_) | Answer::Count(_) => {
                Err(KvError::not_executed(KvCause::Unsupported))
            }
        }
    }

    /// Grants a lease that runs out `ttl` of log time after it was granted or last kept alive.
    ///
    /// # Errors
    /// [`KvError`] says what was wrong and whether a lease may have been granted.
    pub async fn grant(&self, ttl: Duration, call: Call) -> Result<LeaseId, KvError> {
        match self.execute(&Command::Grant { ttl }, call).await? {
            Reply::Granted(lease) => Ok(lease),
            reply => Err(refusal(&reply)),
        }
    }

    /// Puts off the end of a lease by its whole time to live.
    ///
    /// # Errors
    /// [`KvError`]; its cause is `LeaseUnknown` when the lease has run out.
    pub async fn keep_alive(&self, lease: LeaseId, call: Call) -> Result<(), KvError> {
        match self.execute(&Command::KeepAlive(lease), call).await? {
            Reply::Done => Ok(()),
            reply => Err(refusal(&reply)),
        }
    }

    /// Ends a lease; its keys vanish.
    ///
    /// # Errors
    /// [`KvError`]; its cause is `LeaseUnknown` when the lease has run out.
    pub async fn revoke(&self, lease: LeaseId, call: Call) -> Result<(), KvError> {
        match self.execute(&Command::Revoke(lease), call).await? {
            Reply::Done => Ok(()),
            reply => Err(refusal(&reply)),
        }
    }

    /// Tells every change of keys that begin with `prefix`, as this node applies them: from the index `from` on, itself included,
    /// or from the next change on.
    ///
    /// # Errors
    /// [`KvError`] with the cause `Compacted` when the history from there on is no longer held, and `NoReplica` at a client or a witness.
    pub fn watch(&self, prefix: &str, from: Option<LogIndex>) -> Result<WatchStream, KvError> {
        self.state_here()?.inspect(|map| map.watches.watch(prefix, from))
    }

    /// A backup of this node's map that contains everything acknowledged before. `cluster` stands in its header.
    ///
    /// # Errors
    /// [`KvError`]: a member in a minority, or one that does not catch up in time, gives none, and neither does a client or a witness.
    pub async fn backup(&self, cluster: &str, deadline: Duration) -> Result<Backup, KvError> {
        let (until, replicated) = (Instant::now() + deadline, self.member_here().await?);
        // An empty page: what counts is the index that the answer reflects.
        let nothing = Query::Range(Range { prefix: String::new(), after: None, limit: 0 });
        // A long deadline is for the writing, not for a node that cannot learn what there is to write.
        let (_, seen) = replicated.query(&nothing, deadline.min(CATCH_UP_TIMEOUT)).await?;
        let rest = until.saturating_duration_since(Instant::now());
        Ok(replicated.backup(seen, cluster, rest).await?)
    }

    /// Lets this node's replica write a snapshot, whatever the policy says; gives the last index it contains.
    ///
    /// # Errors
    /// [`KvError`]; its cause is `NoReplica` at a client, a witness, or a node that is no member.
    pub async fn snapshot(&self) -> Result<LogIndex, KvError> {
        Ok(self.member_here().await?.snapshot().await?)
    }

    /// How this node's replica stands.
    ///
    /// # Errors
    /// [`KvError`] with the cause `Stopped` or `Busy`, and `NoReplica` at a client.
    pub async fn status(&self) -> Result<Status, KvError> {
        Ok(self.here()?.status().await?)
    }

    /// The same for people, logs and JSON: nodes have their names.
    ///
    /// # Errors
    /// As [`Kv::status`].
    pub async fn overview(&self) -> Result<Overview, KvError> {
        Ok(self.here()?.overview().await?)
    }

    /// Learns who holds the map by now.
    pub(crate) fn meet(&self, members: &BTreeSet<NodeId>) {
        self.service.caller().meet(members);
    }

    /// The replicated service below; `None` at a client.
    #[must_use]
    pub const fn replicated(&self) -> Option<&Replicated<Map>> {
        match &self.service {
            MapLocation::Here(replicated) => Some(replicated),
            MapLocation::Elsewhere(_) => None,
        }
    }

    fn here(&self) -> Result<&Replicated<Map>, KvError> {
        self.replicated().ok_or(KvError::not_executed(KvCause::NoReplica))
    }

    /// The replica here, if it has a state.
    fn state_here(&self) -> Result<&Replicated<Map>, KvError> {
        let holds = |replicated: &&Replicated<Map>| !replicated.is_witness();
        self.replicated().filter(holds).ok_or(KvError::not_executed(KvCause::NoReplica))
    }

    /// The replica here, if it has a state that the group keeps up to date.
    async fn member_here(&self) -> Result<&Replicated<Map>, KvError> {
        let replicated = self.state_here()?;
        // A removed node may never learn that the joint configuration, in which it still votes, has ended.
        let is_outside = replicated.status().await.is_ok_and(|status| {
            status.leader != Some(status.id) && !status.membership.members().contains_key(&status.id)
        });
        if is_outside { Err(KvError::not_executed(KvCause::NoReplica)) } else { Ok(replicated) }
    }

    /// Carries out one of the two commands that write one key.
    async fn write(&self, command: &Command, call: Call) -> Result<PutOutcome, KvError> {
        let until = Instant::now() + call.deadline;
        match (self.execute(command, call).await, command) {
            (Ok(Reply::Put(outcome)), _) => Ok(outcome),
            (Ok(reply), _) => Err(refusal(&reply)),
            // Nothing long is answered to a put but the value that was in its way.
            (
                Err(KvError { cause: KvCause::AnswerNotKept, .. }),
                Command::Put(Put { key, .. }) | Command::PutFor { key, .. },
            ) => {
                let Read { value: present, index } = self.present(key, until).await?;
                Ok(PutOutcome::Conflict { present, index })
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Whether this handle's limits admit a write of `value` under `key`.
    pub(crate) fn check_write(&self, key: &str, value: &[u8]) -> Result<(), KvError> {
        self.limits.check_write(key, value, &Expect::Any)
    }

    async fn execute(&self, command: &Command, call: Call) -> Result<Reply, KvError> {
        self.limits.check(command)?;
        let Call { session, idempotency_key, deadline } = call;
        let tag = session.or_else(|| idempotency_key.as_deref().map(idempotency_tag));
        Ok(self.uncounted.execute((self.service.caller(), self.replicated()), tag, command, deadline).await?)
    }

    /// What a key has, for a retry of a write that found it otherwise than expected.
    async fn present(&self, key: &str, until: Instant) -> Result<Read<Option<Versioned>>, KvError> {
        let rest = until.saturating_duration_since(Instant::now());
        self.read(key, Consistency::Linearizable, rest).await
    }

    async fn read(
        &self,
        key: &str,
        consistency: Consistency,
        deadline: Duration,
    ) -> Result<Read<Option<Versioned>>, KvError> {
        let Read { value, index } = self.query(Query::Get(key.to_owned()), consistency, deadline).await?;
        match value {
            Answer::Value(value) => Ok(Read { value, index }),
            Answer::Rows(_) | Answer::Several(_) | Answer::Count(_) => {
                Err(KvError::not_executed(KvCause::Unsupported))
            }
        }
    }

    pub(super) async fn query(
        &self,
        query: Query,
        consistency: Consistency,
        deadline: Duration,
    ) -> Result<Read<Answer>, KvError> {
        let proof = match consistency {
            // At a client or a witness there is no state that could be stale; the present one serves whoever would take an old one.
            Consistency::Linearizable | Consistency::Follower | Consistency::Stale => Proof::Either,
            Consistency::Confirmed => Proof::Round,
        };
        let (value, index) = match &self.service {
            MapLocation::Here(replicated)
                if consistency == Consistency::Stale && holds_data(replicated).await =>
            {
                replicated.query_stale(query)
            }
            MapLocation::Here(replicated)
                if consistency == Consistency::Follower && holds_data(replicated).await =>
            {
                replicated.query_here_by(proof, query, deadline).await?
            }
            service => service.caller().query_by(proof, &query, deadline).await?,
        };
        if let MapLocation::Here(replicated) = &self.service {
            // A replica that missed its removal knows no leader, although one answers. Its state would stay old for good.
            let shared = &replicated.replica().shared;
            if consistency == Consistency::Stale || shared.standing().get().leader.is_none() {
                shared.shown.fetch_max(index.0, Ordering::Relaxed);
            }
        }
        Ok(Read { value, index })
    }
}

impl MapLocation {
    fn caller(&self) -> &Remote<Map> {
        match self {
            Self::Here(replicated) => replicated.caller(),
            Self::Elsewhere(remote) => remote,
        }
    }
}

/// Whether a replica's state may answer reads. That of a node without a vote is empty or outdated for good. After a start, it lacks what
/// the log has until a leader says that this is committed.
async fn holds_data(replicated: &Replicated<Map>) -> bool {
    let shared = &replicated.replica().shared;
    let (applied, standing) = (shared.state().application.applied, shared.standing().get());
    if replicated.is_witness() || applied.0 < shared.shown.load(Ordering::Relaxed).max(1) {
        return false;
    }
    if standing.leader.is_some() {
        return true;
    }
    // A replica that has stopped keeps the state that it had.
    let Ok(status) = replicated.status().await else { return true };
    let is_whole = status.applied >= status.last_index;
    status.membership.member(status.id).is_some()
        && (is_whole || shared.has_had_leader.load(Ordering::Relaxed))
}

fn refusal(reply: &Reply) -> KvError {
    KvError::not_executed(match reply {
        Reply::LeaseUnknown => KvCause::LeaseUnknown,
        Reply::LeaseLimit => KvCause::LeaseLimit,
        Reply::LeaseFull => KvCause::LeaseFull,
        Reply::ReadLimit(size) => {
            KvCause::TooLarge { size: usize::try_from(*size).unwrap_or(usize::MAX), limit: TXN_READ_BYTES }
        }
        // The idempotency key was used before, for a request of another kind.
        Reply::Put(_) | Reply::Delete(_) | Reply::Txn(_) | Reply::Granted(_) | Reply::Done => {
            KvCause::KeyReused
        }
    })
}
