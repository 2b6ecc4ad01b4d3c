//! [`Claim`]: a row of the first map that one node owns, from the request for it until it is free again.
//!
//! The outcome of a request may stay unknown, and its caller may give up. A claim that is dropped releases the row in both cases.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_wire::address::stable_hash;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::kv::{Call, Consistency, Expect, Kv, KvCause, KvError, Put, PutOutcome, Versioned};
use crate::locks::lease::NodeLease;
use crate::locks::leaseholder::Leaseholder;
use crate::locks::ownership::Ownership;
use crate::replicated::ReplicaError;
use crate::rows::Changes;

/// The pause after a request that failed.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a claim waits for this node's own release of the same row.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// A row that this node owns.
pub(crate) struct Claim {
    ownership: Ownership,
    /// Ends the ownership when it is dropped.
    owner: Option<watch::Sender<()>>,
    hold: ReleaseGuard,
}

/// Why a row is free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Vacancy {
    /// This node has seen no owner.
    Found,
    /// Its owner has lost or released it.
    Left,
}

/// A row that may be this node's, and is released when this is dropped.
struct ReleaseGuard {
    holder: Arc<Leaseholder>,
    row: Option<ClaimedRow>,
}

/// A row as this node wrote it, or tried to.
struct ClaimedRow {
    lease: Arc<NodeLease>,
    key: Arc<str>,
    /// No other claim of any node has the same.
    value: Bytes,
    /// Names the request that writes the row while its outcome is unknown.
    request: Option<String>,
}

impl Leaseholder {
    /// Owns a row once no other claim does. Drop the future to give up.
    pub(crate) async fn claim_when_free(self: &Arc<Self>, key: &str, note: &str) -> Result<Claim, KvError> {
        tokio::select! {
            biased;
            () = self.leaving() => Err(KvError::not_executed(KvCause::Stopped)),
            claim = self.wait_and_claim(key, note) => claim,
        }
    }

    async fn wait_and_claim(self: &Arc<Self>, key: &str, note: &str) -> Result<Claim, KvError> {
        let mut changes = Changes::of(&self.system, &self.map, key);
        loop {
            match self.claim(key, note).await {
                Ok(Some(claim)) => return Ok(claim),
                Ok(None) => changes.next().await,
                Err(error) if passes(&error.cause) => sleep(PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Like [`Leaseholder::claim_when_free`], but waits for `turn` each time the row is free. Gives what the last turn gave.
    pub(crate) async fn claim_in_turn<T>(
        self: &Arc<Self>,
        key: &str,
        mut turn: impl AsyncFnMut(Vacancy) -> T,
    ) -> Result<(Claim, T), KvError> {
        let (mut changes, mut vacancy) = (Changes::of(&self.system, &self.map, key), Vacancy::Found);
        loop {
            let claimed = match self.map.get(key, Consistency::Linearizable).await {
                Ok(read) if read.value.is_some() => Ok(None),
                Ok(_) => {
                    let taken = turn(vacancy).await;
                    self.claim(key, "").await.map(|claim| claim.map(|claim| (claim, taken)))
                }
                Err(error) => Err(error),
            };
            match claimed {
                Ok(Some(claimed)) => return Ok(claimed),
                Ok(None) => {
                    vacancy = Vacancy::Left;
                    changes.next().await;
                }
                Err(error) if passes(&error.cause) => sleep(PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Owns a row unless another claim does. The row bears the owner's name and `note`.
    pub(crate) async fn claim(self: &Arc<Self>, key: &str, note: &str) -> Result<Option<Claim>, KvError> {
        // The map would refuse a reader too, but the guard would then write in the background.
        ReplicaError::check_write(&|| false)?;
        // The row of a claim that this node has dropped is no reason to refuse.
        let released = timeout(RELEASE_TIMEOUT, self.releases.finished(key)).await;
        released.map_err(|_| KvError::not_executed(KvCause::Timeout))?;
        // A read costs less than a write that is refused.
        if self.map.get(key, Consistency::Linearizable).await?.value.is_some() {
            return Ok(None);
        }
        let (lease, number) = (self.lease().await?, self.next_claim());
        let owner = format!("{} {} {number}", self.system.name(), self.system.incarnation());
        let value = Bytes::from(format!("{owner} {note}").trim_end().to_owned());
        let request = format!("synod/claims/{owner}");
        let put = Put { expect: Expect::Absent, lease: Some(lease.id()), ..Put::new(key, value.clone()) };
        let call = Call { idempotency_key: Some(request.clone()), ..Call::default() };
        let row = ClaimedRow { lease: lease.clone(), key: key.into(), value, request: Some(request) };
        let mut hold = ReleaseGuard { holder: self.clone(), row: Some(row) };
        let written = self.map.put(put, call).await;
        let Some(row) = &mut hold.row else { unreachable!("it was just put there") };
        let token = match written {
            Ok(PutOutcome::Created { index } | PutOutcome::Replaced { index }) => index,
            // An earlier attempt of this request, of which the replicas no longer know the answer.
            Ok(PutOutcome::Conflict { present: Some(Versioned { value, index }), .. })
                if value == row.value =>
            {
                index
            }
            Ok(PutOutcome::Conflict { .. }) => {
                hold.row = None;
                return Ok(None);
            }
            Err(error) => {
                if error.cause == KvCause::LeaseUnknown {
                    lease.end();
                }
                return Err(error);
            }
        };
        row.request = None;
        if !lease.holds() {
            // The answer took longer than the lease.
            return Err(KvError::unknown(KvCause::Timeout));
        }
        let (ownership, owner) = Ownership::begin(row.key.clone(), token, &lease);
        Ok(Some(Claim { ownership, owner: Some(owner), hold }))
    }
}

impl Claim {
    pub(crate) const fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    /// Completes when another node can own the row, or when the lease has ended for this one.
    pub(crate) async fn release(mut self) {
        self.owner = None;
        if let Some(row) = &self.hold.row {
            row.release(&self.hold.holder.map).await;
        }
        self.hold.row = None;
    }
}

impl ClaimedRow {
    /// Deletes the row, again and again. When the lease has ended, the map does it.
    async fn release(&self, map: &Kv) {
        let mut request = self.request.clone();
        while self.lease.holds() {
            let call = Call { idempotency_key: request.clone(), ..Call::default() };
            match map.delete(&self.key, Expect::Value(self.value.clone()), call).await {
                // The request's name is used up now: if the write is still on its way, it has no effect.
                Ok(_) => return,
                // The write took effect under that name.
                Err(KvError { cause: KvCause::KeyReused, .. }) if request.is_some() => request = None,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }
}

impl Drop for ReleaseGuard {
    fn drop(&mut self) {
        let Some(row) = self.row.take() else { return };
        let holder = self.holder.clone();
        let release = holder.releases.begin(&row.key);
        let place = stable_hash(row.key.as_bytes()) as usize;
        self.holder.system.core.run(place, async move {
            row.release(&holder.map).await;
            holder.releases.finish(&row.key, release);
        });
    }
}

/// Whether the same request may succeed a moment later.
const fn passes(cause: &KvCause) -> bool {
    match cause {
        KvCause::NoLeader
        | KvCause::Busy
        | KvCause::NoSpace
        | KvCause::Timeout
        | KvCause::Link(_)
        | KvCause::LeaseUnknown
        | KvCause::LeaseLimit
        | KvCause::LeaseFull
        | KvCause::SessionExpired
        | KvCause::AnswerNotKept
        | KvCause::KeyReused => true,
        KvCause::BadKey(_)
        | KvCause::ZeroTtl
        | KvCause::TooLarge { .. }
        | KvCause::Compacted { .. }
        | KvCause::Slow { .. }
        | KvCause::TooManySteps { .. }
        | KvCause::Unsupported
        | KvCause::Stopped
        | KvCause::NoReplica => false,
    }
}
