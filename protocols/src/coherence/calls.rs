//! The requests of this node that have no answer yet, with their timers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::message::Request;
use super::roster::RosterEpoch;
use crate::types::{NodeId, RequestId, Timestamp, Token};

/// Maximum size of all open requests.
const OPEN_BYTES_MAX: usize = 64 << 20;

/// Where a request goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// To the owner of its keys.
    Owner,
    /// To this host.
    Host(NodeId),
}

/// Why a request has no response. Only after [`CallFailure::Unknown`] may it have had an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallFailure {
    /// No owner took it in time.
    Unavailable,
    /// A write was sent, and no answer came in time.
    Unknown,
    /// Too many requests are open.
    Busy,
    /// A key, a value or the whole request exceeds its limit.
    TooLarge,
    /// Its keys have different owners.
    SeveralOwners,
}

pub(super) struct OpenCall {
    /// `None` for the machine's own pings.
    pub(super) token: Option<Token>,
    pub(super) route: Route,
    pub(super) request: Request,
    pub(super) ends: Timestamp,
    /// How long it waited after the last refusal.
    pub(super) pause: Duration,
    /// `None` while it waits for the next attempt.
    pub(super) sent: Option<Transmission>,
}

#[derive(Clone, Copy)]
pub(super) struct Transmission {
    pub(super) to: NodeId,
    pub(super) epoch: RosterEpoch,
    pub(super) at: Timestamp,
}

#[derive(Default)]
pub(super) struct OpenCalls {
    last: RequestId,
    calls: BTreeMap<RequestId, (Timestamp, OpenCall)>,
    timers: BTreeSet<(Timestamp, RequestId)>,
    bytes: usize,
}

impl OpenCall {
    pub(super) const fn new(token: Option<Token>, route: Route, request: Request, ends: Timestamp) -> Self {
        Self { token, route, request, ends, pause: Duration::ZERO, sent: None }
    }

    /// The failure if the call ends now.
    pub(super) const fn failure(&self) -> CallFailure {
        if self.sent.is_some() && !self.request.is_repeatable() {
            CallFailure::Unknown
        } else {
            CallFailure::Unavailable
        }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.request.bytes()
    }
}

impl OpenCalls {
    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= OPEN_BYTES_MAX
    }

    /// Keeps a call under a new number until `due`, or until it ends.
    pub(super) fn keep(&mut self, call: OpenCall, due: Timestamp) -> RequestId {
        let due = due.min(call.ends);
        self.last = self.last.next();
        self.bytes += call.bytes();
        self.timers.insert((due, self.last));
        self.calls.insert(self.last, (due, call));
        self.last
    }

    /// Takes the call that an answer belongs to, with the time when it left. An earlier process had the same numbers in other epochs.
    pub(super) fn answered(
        &mut self,
        from: NodeId,
        epoch: RosterEpoch,
        id: RequestId,
    ) -> Option<(OpenCall, Timestamp)> {
        let sent = self.calls.get(&id)?.1.sent.filter(|sent| sent.to == from && sent.epoch == epoch)?;
        Some((self.take(id)?, sent.at))
    }

    pub(super) fn take_due(&mut self, now: Timestamp) -> Option<OpenCall> {
        let (_, id) = *self.timers.first().filter(|(due, _)| *due <= now)?;
        self.take(id)
    }

    pub(super) fn next_deadline(&self) -> Timestamp {
        self.timers.first().map_or(Timestamp::NEVER, |(due, _)| *due)
    }

    fn take(&mut self, id: RequestId) -> Option<OpenCall> {
        let (due, call) = self.calls.remove(&id)?;
        self.timers.remove(&(due, id));
        self.bytes -= call.bytes();
        Some(call)
    }
}
