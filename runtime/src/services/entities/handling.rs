//! How a region handles a message: finds or wakes the entity, lets it answer, and holds the answer back with what has changed.

use std::time::UNIX_EPOCH;

use bytes::{Bytes, BytesMut};
use synod_protocols::shard::{Arrival, LetterId, Receipts};

use crate::error::{AskError, Cause};
use crate::services::entities::batch::Ticket;
use crate::services::entities::change::{Change, Deed};
use crate::services::entities::entity::{ID_BYTES_MAX, Name, Turn, id_of, kind_of};
use crate::services::entities::kinds::{Failed, Received};
use crate::services::entities::numbering::{count_in, counter_of, set_count};
use crate::services::entities::parcel::{Answered, Call, put_answer, take_answer};
use crate::services::entities::record::Record;
use crate::services::entities::region::{Held, Host, Letter, Region};
use crate::services::entities::residents::Resident;

/// After how many events, or bytes of them, the state is saved in their place.
const UNSAVED_MAX: (u32, usize) = (100, 256 << 10);
/// Maximum size of everything that one message changes. Together with what a round gathered before, it fits into one entry of the log.
const DEEDS_BYTES_MAX: usize = 3 << 20;
/// A longer answer is not kept for a sender that asks again: it is told that its message took effect.
const KEPT_BYTES_MAX: usize = 64 << 10;

impl Region {
    /// Handles a letter, unless that has happened before. Gives the size of its answer.
    pub(super) fn receive(&mut self, letter: Letter, ticket: Ticket, call: Call) -> usize {
        let Self { counter, journal, .. } = self;
        let arrival = if call.marks.is_again {
            journal.inspect(|journal| counter.arrive(letter.id, true, ticket, journal.receipts()))
        } else {
            counter.arrive(letter.id, false, ticket, &Receipts::default())
        };
        match arrival {
            Arrival::Handle(ticket) => self.handle_call(letter, Some(ticket), call),
            Arrival::Waits => 0,
            Arrival::Answered(ticket, mut answer) => {
                ticket.answer(take_answer(&mut answer).unwrap_or(Answered::Doubt));
                0
            }
            // Its sender has had the answer. A copy that was never sent again has none waiting.
            Arrival::Late(ticket) if call.marks.is_again => {
                ticket.answer(Answered::Good(Bytes::new()));
                0
            }
            Arrival::Late(ticket) => {
                ticket.answer(Answered::Doubt);
                0
            }
        }
    }

    /// Handles a message, unless its entity has to be made anew first. `ticket` is for its answer, unless that is held already.
    pub(super) fn handle_call(&mut self, letter: Letter, ticket: Option<Ticket>, call: Call) -> usize {
        let Ok(name) = std::str::from_utf8(&call.entity) else {
            self.answer(letter.id, ticket, &Answered::Bad(AskError::not_executed(Cause::Decode)));
            return 0;
        };
        if let Some((_, waiting)) = self.parked.get_mut(name) {
            waiting.push((letter, call));
            ticket.into_iter().for_each(|ticket| self.counter.hold(letter.id, ticket));
            return 0;
        }
        if call.marks.is_foreign && !self.host.kinds.is_open(kind_of(name)) {
            self.answer(letter.id, ticket, &Answered::Bad(AskError::not_executed(Cause::Denied)));
            return 0;
        }
        let now = self.host.system.core.now();
        if self.residents.find(name, now).is_none()
            && let Err(answered) = self.wake(name)
        {
            self.answer(letter.id, ticket, &answered);
            return 0;
        }
        let resident = self.residents.find(name, now).expect("it is awake");
        let (mut turn, saved) = (self.host.turn(resident), resident.saved);
        turn.token = self.tenure.map_or(0, |tenure| tenure.0);
        let limit = self.host.system.core.settings.limits.message_bytes_max;
        let received =
            Received { message: call.message, body: &call.body, decoder: &mut self.decoder, limit };
        let answered = run_turn(resident, received, &mut turn);
        self.handled += 1;
        match answered {
            Ok(answer) => {
                let bytes = answer.len();
                if turn.deeds.is_empty() && call.marks.is_silent {
                    // Nothing has changed, and nobody hears what it says.
                    self.answer(letter.id, ticket, &Answered::Good(Bytes::new()));
                    return 0;
                }
                ticket.into_iter().for_each(|ticket| self.counter.hold(letter.id, ticket));
                let mut changes = changes(letter, &answer, turn);
                if resident.saved != saved {
                    changes.push(set_count(name, resident.saved));
                }
                if !changes.is_empty() {
                    changes.extend(self.arrived.drain(..).map(Change::Arrived));
                }
                self.gathered += changes.iter().map(Change::size).sum::<usize>();
                let held = Held { letter: letter.id, answer };
                resident.changed = self.owner.handled(held, changes, resident.changed);
                bytes
            }
            Err(Failed { cause, is_torn }) => {
                self.answer(letter.id, ticket, &Answered::Bad(AskError::not_executed(cause)));
                if is_torn {
                    self.renew(&turn.name);
                }
                0
            }
        }
    }

    /// Answers everyone that waits for the answer to a letter.
    pub(super) fn answer(&mut self, letter: LetterId, ticket: Option<Ticket>, answered: &Answered) {
        for ticket in ticket.into_iter().chain(self.counter.leave(letter)) {
            ticket.answer(answered.clone());
        }
    }

    /// Makes an entity from what is kept of it, or gives the answer to its letter.
    fn wake(&mut self, name: &str) -> Result<(), Answered> {
        let (node, refused) = (self.host.system.name(), |cause| Answered::Bad(AskError::not_executed(cause)));
        let Some(kind) = self.host.kinds.find(kind_of(name)) else { return Err(refused(Cause::Unsupported)) };
        if id_of(name).len() > ID_BYTES_MAX {
            return Err(refused(Cause::TooLarge));
        }
        let record = match self.fetched.get(name) {
            Some(Ok(record)) => Some(record.clone()),
            Some(Err(error)) => {
                tracing::error!(%node, entity = name, %error, "an entity cannot be read from the disk: restart this node");
                return Err(refused(Cause::Stopped));
            }
            None => self.journal.inspect(|journal| journal.find(name)),
        };
        if record.as_ref().is_some_and(|record| record.paged_bytes() > 0) {
            // It is read when the letter comes again. Later letters of the bundle to this entity go back too.
            return Err(Answered::Away);
        }
        let entity = kind.wake(record.as_ref()).map_err(|reason| {
            tracing::error!(%node, entity = name, reason, "an entity cannot wake up with this version of the program");
            refused(Cause::Decode)
        })?;
        let events = record.as_ref().map(Record::unsaved).unwrap_or_default();
        let counter = record.filter(|record| record.read().0.is_some()).map(|_| counter_of(name));
        let counter = counter.and_then(|name| self.journal.inspect(|journal| journal.find(&name)));
        let saved = counter.as_ref().map_or(0, count_in);
        self.residents.add(name.into(), entity, events, saved, self.host.system.core.now());
        Ok(())
    }

    /// Forgets an entity in memory that may differ from what is kept of it, once that is complete.
    fn renew(&mut self, name: &Name) {
        let Some(resident) = self.residents.find(name, self.host.system.core.now()) else { return };
        let changed = resident.changed;
        self.residents.remove(name);
        if !self.owner.is_settled(changed) {
            self.parked.insert(name.clone(), (changed, Vec::new()));
        }
    }
}

impl Host {
    fn turn(&self, resident: &Resident) -> Turn {
        let now = UNIX_EPOCH + self.system.env().clock.wall();
        Turn {
            event_number: resident.event_number(),
            node: Some(self.system.core.clone()),
            ..Turn::new(resident.name.clone(), now, self.kinds.settings.clone())
        }
    }
}

/// Lets an entity handle a message, saves its state if that is due, and checks the size of the changes.
pub(super) fn run_turn(
    resident: &mut Resident,
    call: Received<'_>,
    turn: &mut Turn,
) -> Result<Bytes, Failed> {
    let answer = resident.entity.receive(call, turn)?;
    save_if_due(resident, turn).map_err(|cause| Failed { cause, is_torn: true })?;
    if turn.deeds.iter().map(Deed::size).sum::<usize>() > DEEDS_BYTES_MAX {
        return Err(Failed { cause: Cause::TooLarge, is_torn: true });
    }
    Ok(answer)
}

/// What a message has changed, with its answer for a sender that asks again.
fn changes(letter: Letter, answer: &Bytes, turn: Turn) -> Vec<Change> {
    let Turn { name, deeds, .. } = turn;
    if deeds.is_empty() {
        return Vec::new();
    }
    let answered = if answer.len() <= KEPT_BYTES_MAX {
        Answered::Good(answer.clone())
    } else {
        Answered::Bad(AskError::unknown(Cause::TooLarge))
    };
    let mut packed = BytesMut::new();
    put_answer(&mut packed, &answered);
    let changed = deeds.into_iter().map(|deed| Change::Entity { name: name.to_string(), deed });
    let answered = Change::Answered { letter: letter.id, first: letter.first, answer: packed.freeze() };
    changed.chain([answered]).collect()
}

/// Puts the state in the place of its events, when there are many.
fn save_if_due(resident: &mut Resident, turn: &mut Turn) -> Result<(), Cause> {
    let (mut events, mut bytes) = resident.events;
    for deed in &turn.deeds {
        match deed {
            Deed::Event(event) => (events, bytes) = (events + 1, bytes + event.len()),
            Deed::State(_) | Deed::Delete => (events, bytes) = (0, 0),
            Deed::Send(_) | Deed::Remind { .. } | Deed::Forget(_) => {}
        }
    }
    if events >= UNSAVED_MAX.0 || bytes >= UNSAVED_MAX.1 {
        turn.deeds.push(Deed::State(resident.entity.state()?));
        (events, bytes) = (0, 0);
    }
    resident.events = (events, bytes);
    resident.saved = turn.event_number - u64::from(events);
    Ok(())
}
