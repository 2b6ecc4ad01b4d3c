//! [`LimitTicket`]: one call's place among the waiters of a limit, and later its permit.

use std::sync::Arc;
use std::task::{Poll, Waker};

use ring::digest::{SHA256, digest};
use synod_protocols::resilience::permits::{KeyHash, PermitTicket};
use tokio::time::Instant;

use crate::limits::client::LimitClient;
use crate::limits::error::LimitError;
use crate::limits::limit::Limit;
use crate::limits::service::UsedLimits;
use crate::limits::waiter::{PermitWaiter, WaitNotice};
use crate::node::Node;

/// Dropping it abandons the call.
pub struct LimitTicket {
    client: Arc<LimitClient>,
    id: PermitTicket,
    key: Arc<str>,
    since: Instant,
    notice: WaitNotice,
}

impl LimitTicket {
    /// # Errors
    /// The node cannot keep the limit.
    pub fn new(node: &Node, limit: Limit, key: &str, notice: WaitNotice) -> Result<Self, LimitError> {
        let client = UsedLimits::client(node, limit)?;
        let id = client.holder.lock().ticket(hash_of(key));
        Ok(Self { client, id, key: key.into(), since: Instant::now(), notice })
    }

    /// Says whether the call has a permit, which it has to use soon. Otherwise gives the number of this node's waiters for its key.
    ///
    /// # Errors
    /// The call waits.
    pub fn poll(&self, waker: &Waker) -> Result<(), usize> {
        self.client.change(|holder, now| holder.poll(self.id, now, || self.waiter(waker)))
    }

    /// Ready once the call counts as running. Begin it at once.
    pub fn poll_begin(&self, waker: &Waker) -> Poll<Result<(), LimitError>> {
        let polled = self.client.change(|holder, now| holder.begin(self.id, now, || self.waiter(waker)));
        match polled {
            Ok(()) => Poll::Ready(Ok(())),
            Err(_) if self.client.has_ended() => Poll::Ready(Err(LimitError::Stopped)),
            Err(_) => Poll::Pending,
        }
    }

    /// Frees the permit, because the call has ended.
    pub fn release(&self) {
        self.client.change(|holder, _| holder.release(self.id));
    }

    /// The call may never be polled again. If it has begun, it counts as the longest call, or until it is released.
    pub fn abandon(&self) {
        self.client.change(|holder, _| holder.abandon(self.id));
    }

    fn waiter(&self, waker: &Waker) -> PermitWaiter {
        PermitWaiter { waker: waker.clone(), key: self.key.clone(), since: self.since, notice: self.notice }
    }
}

impl Drop for LimitTicket {
    fn drop(&mut self) {
        self.abandon();
    }
}

/// 64 bits of SHA-256, so that no tenant can choose a key that uses the permits of another.
fn hash_of(key: &str) -> KeyHash {
    let hash = digest(&SHA256, key.as_bytes());
    KeyHash::from_be_bytes(*hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}
