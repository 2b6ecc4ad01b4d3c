//! Messages to an entity that its region handles: those about workflows, those with an idempotency key, and the expiry of side records.
//!
//! They travel like any other, so they keep their order and take effect once.

use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::actor::number_of;
use crate::error::Cause;
use crate::services::entities::entity::{ID_BYTES_MAX, id_of, kind_of};
use crate::services::entities::hosting::handling::refused;
use crate::services::entities::hosting::region::{CallOrigin, Region};
use crate::services::entities::hosting::turn::Changed;
use crate::services::entities::idempotency::messages::KeyedMessage;
use crate::services::entities::kinds::{EntityWork, Failed};
use crate::services::entities::persistence::change::{EntityAction, ShardChange};
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::side_records::{EXPIRE, SideRecord};
use crate::services::entities::routing::packing::{CallResult, EntityCall};
use crate::services::entities::workflows::messages::{StepAsk, WorkflowRequest};
use crate::wire::{WireId, decode};

const REQUEST: u32 = number_of(WorkflowRequest::ID);
const STEP_ASK: u32 = number_of(StepAsk::ID);
const KEYED: u32 = number_of(KeyedMessage::ID);
const EXPIRY: u32 = number_of(EXPIRE);

/// Why a message was not handled.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unhandled {
    /// A record is on the disk. It is read when the message comes again.
    Paged,
    Refused(Cause),
}

impl From<Cause> for Unhandled {
    fn from(cause: Cause) -> Self {
        Self::Refused(cause)
    }
}

/// What a message does that does not touch its entity.
#[derive(Default)]
pub(crate) struct SideTurn {
    pub(crate) answer: Bytes,
    pub(crate) changes: Vec<ShardChange>,
    /// Without changes: the round on which the answer depends.
    pub(crate) after: u64,
}

impl Region {
    /// Handles the message if it is such a one, and gives the size of its answer.
    pub(crate) fn handle_side_message(
        &mut self,
        letter: CallOrigin,
        name: &str,
        call: &EntityCall,
    ) -> Option<usize> {
        let handle = match call.message {
            REQUEST => Self::handle_workflow_request,
            STEP_ASK => Self::handle_step_ask,
            KEYED => Self::handle_keyed,
            EXPIRY => Self::expire_record,
            _ => return None,
        };
        let is_named = name.contains('/') && id_of(name).len() <= ID_BYTES_MAX;
        Some(match if is_named { handle(self, letter, name, call) } else { Err(Cause::TooLarge.into()) } {
            Ok(bytes) => bytes,
            Err(Unhandled::Paged) => {
                self.answer(letter.id, None, &CallResult::Elsewhere);
                0
            }
            Err(Unhandled::Refused(cause)) => {
                let after = self.backlog.last;
                self.hold(letter, &call.entity, refused(cause), Changed::default(), after)
            }
        })
    }

    /// The side records that handling a message reads.
    pub(crate) fn side_records_of(name: &str, call: &EntityCall) -> Vec<String> {
        let names = match call.message {
            REQUEST => side_body(call).map(|WorkflowRequest { id, .. }| {
                vec![SideRecord::Open.name(name, &id), SideRecord::Ended.name(name, &id)]
            }),
            KEYED => {
                side_body(call).map(|KeyedMessage { key, .. }| vec![SideRecord::Answer.name(name, &key)])
            }
            _ => Ok(Vec::new()),
        };
        names.unwrap_or_default()
    }

    /// A side record as the log has committed it.
    pub(crate) fn side_record(&self, name: &str) -> Result<Option<EntityRecord>, Unhandled> {
        match self.fetched.get(name) {
            Some(Ok(record)) => Ok(Some(record.clone())),
            Some(Err(error)) => {
                let node = self.host.system.name();
                tracing::error!(%node, record = name, %error, "a record cannot be read from the disk: restart this node");
                Err(Cause::Stopped.into())
            }
            None => match self.journal.inspect(|journal| journal.find(name)) {
                Some(record) if record.paged_bytes() > 0 => Err(Unhandled::Paged),
                found => Ok(found),
            },
        }
    }

    /// Writes the changes with the message's receipt, and holds the answer back until it is true.
    pub(crate) fn hold_side_turn(&mut self, letter: CallOrigin, call: &EntityCall, turn: SideTurn) -> usize {
        let (answer, mut actions) = (CallResult::Success(turn.answer), turn.changes);
        if !actions.is_empty() {
            actions.push(self.receipt(letter, &answer));
        }
        self.hold(letter, &call.entity, answer, Changed { actions, ..Changed::default() }, turn.after)
    }

    /// Lets the entity handle a wrapped message. `wrap` turns its answer into that of the wrapper, and into further changes.
    pub(crate) fn run_inner(
        &mut self,
        letter: CallOrigin,
        name: &str,
        work: EntityWork<'_>,
        wrap: impl FnOnce(&Self, Bytes) -> Result<(Bytes, Vec<ShardChange>), Failed>,
    ) -> Result<(CallResult, Changed), Unhandled> {
        if !self.residents.contains(name) && !self.wake(name)? {
            return Err(Unhandled::Paged);
        }
        let began = self.host.system.core.now();
        let ran = self.run_entity(name, work).and_then(|(answer, mut changed)| {
            let (answer, further) = wrap(self, answer)?;
            let answer = CallResult::Success(answer);
            changed.actions.extend(further);
            changed.actions.push(self.receipt(letter, &answer));
            self.admit(letter.id.sender, &changed.actions)?;
            Ok((answer, changed))
        });
        let (ran, time) =
            (ran.map_err(|failed| self.undo(name, failed)), self.host.system.core.now().since(began));
        self.metrics.count_message(kind_of(name), time, ran.as_ref().err().copied());
        Ok(ran?)
    }

    fn expire_record(&mut self, letter: CallOrigin, _: &str, call: &EntityCall) -> Result<usize, Unhandled> {
        let record = std::str::from_utf8(&call.body).ok().filter(|_| letter.id.sender == self.own_sender);
        let name = record.ok_or(Cause::Denied)?.to_owned();
        self.new_keys.remove(&name);
        let changes = vec![ShardChange::Entity { name, deed: EntityAction::Delete }];
        Ok(self.hold_side_turn(letter, call, SideTurn { changes, ..SideTurn::default() }))
    }
}

/// Decodes from a copy, so that a stored part does not keep its whole bundle in memory.
pub(crate) fn side_body<T: DeserializeOwned>(call: &EntityCall) -> Result<T, Cause> {
    decode(&call.body, usize::MAX).map_err(|_| Cause::Decode)
}
