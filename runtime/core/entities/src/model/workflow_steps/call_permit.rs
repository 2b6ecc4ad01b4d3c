//! [`CallPermit`]: the permits that one attempt of a call needs, first that of its limit and then that of its host.

use std::sync::Arc;
use std::task::{Poll, Waker, ready};

use synod_cluster::limits::{Limit, LimitError, LimitTicket, WaitNotice};
use synod_cluster::node::Node;

use crate::model::workflow_steps::host_permits::{HostPermits, HostTicket};

/// A call that finds more waiters for its key than this has a long wait from the start.
const SHORT_QUEUE_MAX: usize = 256;

/// It is kept outside the call's future, so that a stalled call can lose it, and a parked one can keep it.
#[derive(Default)]
pub(crate) struct CallPermit {
    limit: Option<LimitTicket>,
    host: Option<HostTicket>,
    wait: PermitWait,
    /// Whether it has the host's permit, and waits for its limit again because that permit has expired meanwhile.
    is_renewing: bool,
}

/// The call that needs the permits.
pub(super) struct PermitRequest<'a> {
    pub(super) permits: &'a Arc<HostPermits>,
    pub(super) workflow: &'a str,
    /// The entity's placement key. Empty if its kind has none.
    pub(super) placement_key: &'a str,
    /// With the node, unless that has ended.
    pub(super) limit: Option<(&'a KeyedLimit, Option<Node>)>,
    pub(super) notice: WaitNotice,
}

pub(crate) struct KeyedLimit {
    pub(crate) limit: Limit,
    pub(crate) key: String,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum PermitWait {
    #[default]
    NotBegun,
    Begun,
    /// It began before the shard's last tick.
    SinceTick,
    Long,
    Granted,
}

impl CallPermit {
    /// Ready once the call has its permits. They stay valid only for a moment, so call [`CallPermit::poll_begin`] for the attempt.
    pub(super) fn poll(
        &mut self,
        request: &PermitRequest<'_>,
        waker: &Waker,
    ) -> Poll<Result<(), LimitError>> {
        if request.permits.is_closed() {
            // On a host that stops, the history has to say at once that the call has not begun.
            let wait = if request.permits.is_stopping() { PermitWait::Long } else { self.wait };
            *self = Self { wait, ..Self::default() };
            return Poll::Pending;
        }
        self.take_ticket(request)?;
        if let Err(waiters) = self.take_permits(request, waker) {
            self.note_wait(waiters);
            return Poll::Pending;
        }
        self.wait = PermitWait::Granted;
        Poll::Ready(Ok(()))
    }

    /// Joins the waiters of the limit. The first poll repeats an error.
    pub(super) fn request_early(&mut self, request: &PermitRequest<'_>) {
        if self.limit.is_none() && !request.permits.is_closed() && self.take_ticket(request).is_ok() {
            self.limit.iter().for_each(|ticket| _ = ticket.poll(Waker::noop()));
        }
    }

    /// Ready once the attempt counts as running.
    pub(super) fn poll_begin(
        &mut self,
        request: &PermitRequest<'_>,
        waker: &Waker,
    ) -> Poll<Result<(), LimitError>> {
        ready!(self.poll(request, waker))?;
        let begun = self.limit.as_ref().map_or(Poll::Ready(Ok(())), |ticket| ticket.poll_begin(waker));
        if begun.is_pending() {
            self.is_renewing = true;
            self.wait = PermitWait::Begun;
        }
        begun
    }

    /// Ready once a running attempt may be polled. After a stall it may only now send its request, so it needs its limit's permit.
    pub(super) fn poll_resume(&mut self, waker: &Waker, host: impl FnOnce() -> HostTicket) -> Poll<()> {
        if self.host.is_none() {
            if let Some(ticket) = &self.limit {
                // After an error, the node has ended.
                let _ = ready!(ticket.poll_begin(waker));
            }
            self.host = Some(host());
        }
        Poll::Ready(())
    }

    /// The attempt has ended by itself, so nothing of it is open at the service.
    pub(super) fn finish(&mut self) {
        self.limit.iter().for_each(LimitTicket::release);
    }

    /// The function does not poll the call. A request that it has sent is still open, and counts for its limit.
    pub(crate) fn stall(&mut self) {
        self.limit.iter().for_each(LimitTicket::abandon);
        self.host = None;
        self.wait = PermitWait::NotBegun;
        self.is_renewing = false;
    }

    /// Call it once a second. Says whether the wait has just become long.
    pub(crate) fn tick(&mut self) -> bool {
        let before = self.wait;
        self.wait = match before {
            PermitWait::Begun => PermitWait::SinceTick,
            PermitWait::SinceTick => PermitWait::Long,
            PermitWait::NotBegun | PermitWait::Long | PermitWait::Granted => before,
        };
        // Calls that wait long for a limit must not fill the host.
        if self.waits_long() && std::mem::take(&mut self.is_renewing) {
            self.host = None;
        }
        before == PermitWait::SinceTick
    }

    pub(crate) fn waits_long(&self) -> bool {
        self.wait == PermitWait::Long
    }

    pub(crate) fn is_granted(&self) -> bool {
        self.wait == PermitWait::Granted
    }

    fn take_ticket(&mut self, request: &PermitRequest<'_>) -> Result<(), LimitError> {
        if let (None, Some((KeyedLimit { limit, key }, node))) = (&self.limit, &request.limit) {
            let node = node.as_ref().ok_or(LimitError::Stopped)?;
            self.limit = Some(LimitTicket::new(node, *limit, key, request.notice)?);
        }
        Ok(())
    }

    fn note_wait(&mut self, waiters: usize) {
        if matches!(self.wait, PermitWait::NotBegun | PermitWait::Granted) {
            self.wait = if waiters > SHORT_QUEUE_MAX { PermitWait::Long } else { PermitWait::Begun };
        }
    }

    /// Fails with the number of waiters for the call's key.
    fn take_permits(&mut self, request: &PermitRequest<'_>, waker: &Waker) -> Result<(), usize> {
        self.host.as_ref().map_or(Ok(()), |ticket| ticket.poll(waker))?;
        if let Some(Err(waiters)) = self.limit.as_ref().map(|ticket| ticket.poll(waker)) {
            if self.host.is_some() && !std::mem::replace(&mut self.is_renewing, true) {
                self.wait = PermitWait::Begun;
            }
            return Err(waiters);
        }
        self.is_renewing = false;
        let request =
            || request.permits.request(request.workflow, request.placement_key, request.notice, waker);
        self.host.get_or_insert_with(request).poll(waker)
    }
}
