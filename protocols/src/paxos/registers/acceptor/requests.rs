//! Answers requests as an acceptor. Each answer leaves once the state that it reports is durable.

use bytes::Bytes;

use crate::paxos::acceptor::Acceptor;
use crate::paxos::ballot::Ballot;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::members::epoch_of;
use crate::paxos::registers::message::{Message, Request};
use crate::paxos::registers::record::{MEMBERS, Record, mark_of};
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::tracker::cache::CachedAcceptor;
use crate::protocol::Outbox;
use crate::types::{NodeId, RequestId, Timestamp};

/// How much may wait for the disk before an acceptor leaves requests to the others.
const UNWRITTEN_BYTES: usize = 64 << 20;

/// What tells one state of an acceptor from another.
#[derive(Clone, Copy, PartialEq, Eq)]
struct AcceptorSummary {
    promised: Ballot,
    accepted: Option<Ballot>,
    is_mark: bool,
}

impl AcceptorSummary {
    fn of(acceptor: &Acceptor<Cell>) -> Self {
        let accepted = acceptor.accepted();
        Self {
            promised: acceptor.promised(),
            accepted: accepted.map(|accepted| accepted.ballot),
            is_mark: accepted.is_some_and(|accepted| accepted.value.is_mark()),
        }
    }
}

impl Registers {
    /// Answers a request, or has the state read that it is about.
    pub(crate) fn on_ask(
        &mut self,
        now: Timestamp,
        from: NodeId,
        (epoch, key, request): (u64, Bytes, Request),
        out: &mut Outbox<Self>,
    ) {
        if key.is_empty() || self.introductions.kept.is_none() {
            return;
        }
        if epoch != self.members.epoch() {
            return self.on_epoch(now, from, epoch, out);
        }
        if self.admitted_with().is_none() {
            return;
        }
        match self.acceptors.take(&key) {
            Some(slot) => self.answer(now, from, (key, slot), request, out),
            None => {
                if let Some(reading) = self.acceptors.wait(&key, (from, epoch, request)) {
                    out.get(reading, key);
                }
            }
        }
    }

    /// A record was read.
    pub(crate) fn on_fetched(
        &mut self,
        now: Timestamp,
        request: RequestId,
        record: Option<Record>,
        out: &mut Outbox<Self>,
    ) {
        let Some(key) = self.acceptors.key_of(request) else { return };
        match record {
            Some(Record::Acquaintances(kept)) => self.remember(now, Some(kept), out),
            None if key.is_empty() => self.remember(now, None, out),
            Some(Record::Register(_) | Record::Mark) | None => {
                let acceptor = match record {
                    Some(Record::Register(acceptor)) => acceptor,
                    Some(Record::Acquaintances(_) | Record::Mark) | None => Default::default(),
                };
                self.acceptors.put_read(&key, acceptor, self.durable);
                for (from, epoch, request) in self.acceptors.waited(&key) {
                    self.on_ask(now, from, (epoch, key.clone(), request), out);
                }
            }
        }
    }

    fn answer(
        &mut self,
        now: Timestamp,
        from: NodeId,
        (key, mut slot): (Bytes, CachedAcceptor),
        request: Request,
        out: &mut Outbox<Self>,
    ) {
        let writes = !matches!(request, Request::Read(_));
        if writes && (!self.has_space || self.unwritten.bytes() > UNWRITTEN_BYTES) {
            // The others go on without it, and the proposer asks again.
            out.reached("acceptor whose disk is full or slow");
            return self.acceptors.put(key, slot, self.durable);
        }
        let before = AcceptorSummary::of(&slot.acceptor);
        let message = match request {
            Request::Prepare(ballot) => match slot.acceptor.prepare(ballot) {
                Ok(accepted) => Message::Promised { key: key.clone(), ballot, accepted: accepted.cloned() },
                Err(promised) => Message::Refused { key: key.clone(), ballot, promised },
            },
            Request::Accept { proposal, next } => {
                let ballot = proposal.ballot;
                match slot.acceptor.accept(proposal) {
                    Ok(()) => {
                        // Unless another proposer has prepared since: this was a repeated request then.
                        let _ = slot.acceptor.prepare(next);
                        Message::Accepted { key: key.clone(), ballot }
                    }
                    Err(promised) => Message::Refused { key: key.clone(), ballot, promised },
                }
            }
            Request::Read(number) => {
                Message::Holds { key: key.clone(), number, accepted: slot.acceptor.accepted().cloned() }
            }
            Request::Forget => {
                if self.is_old_mark(slot.acceptor.accepted())
                    && epoch_of(slot.acceptor.promised()) < self.members.epoch()
                {
                    out.reached("mark forgotten");
                    slot.acceptor = Acceptor::default();
                    self.keep(&key, before, &mut slot, out);
                }
                return self.acceptors.put(key, slot, self.durable);
            }
        };
        self.keep(&key, before, &mut slot, out);
        if *key == *MEMBERS && AcceptorSummary::of(&slot.acceptor).accepted != before.accepted {
            // The proposer may die before it announces the epoch.
            self.maintenance.look_at = Some(now.after(self.config.retry * 10));
        }
        let write = slot.write.max(self.admitted_with().unwrap_or_default());
        self.acceptors.put(key, slot, self.durable);
        self.tell(from, message, write, out);
    }

    /// Persists an acceptor's new state.
    fn keep(
        &mut self,
        key: &Bytes,
        before: AcceptorSummary,
        slot: &mut CachedAcceptor,
        out: &mut Outbox<Self>,
    ) {
        let after = AcceptorSummary::of(&slot.acceptor);
        if after == before {
            return;
        }
        if after.is_mark && !before.is_mark {
            // First, so that no tombstone is without it after a crash.
            out.put(mark_of(key), Record::Mark);
        }
        if after.promised == Ballot::ZERO {
            slot.write = out.delete(key.clone());
        } else {
            slot.write = out.put(key.clone(), Record::Register(slot.acceptor.clone()));
        }
        if before.is_mark && !after.is_mark {
            slot.write = out.delete(mark_of(key));
        }
        if after.accepted.is_none() && after.promised != Ballot::ZERO {
            self.maintenance.unused.insert(key.clone());
        } else if before.accepted.is_none() {
            self.maintenance.unused.remove(key);
        }
        let size = slot.acceptor.accepted().map_or(0, |accepted| accepted.value.size());
        self.unwritten.add(slot.write, key.len() + size);
    }
}
