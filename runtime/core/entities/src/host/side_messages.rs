//! Messages to an entity that its region handles: those about workflows, those with an idempotency key, live reads, erasures, imports, and expiries.
//!
//! They travel like any other, so they keep their order and take effect once.

use synod_actors::actor::{RuledCall, number_of};
use synod_actors::entity_name::{ID_BYTES_MAX, id_of, kind_of};
use synod_wire::error::Cause;
use synod_wire::{WireId, decode};

use crate::features::shard_turn::{CallOutcome, Changed, ShardTurn, SideMessage, side_body};
use crate::features::workflows::delivery::handle_step_ask;
use crate::host::receipts::refused;
use crate::host::region::Region;
use crate::host::ruled_turn::RuledTurn;
use crate::messages::erasure::EraseEntity;
use crate::messages::gateway::RULED;
use crate::messages::history::{HISTORY_EXPIRY, HISTORY_REQUEST};
use crate::messages::idempotency::{KeyedMessage, VISIT};
use crate::messages::import::{PUT_LINES, PutLines};
use crate::messages::live::LIVE_ASK;
use crate::messages::workflows::{StepAsk, WorkflowOperation, WorkflowRequest};
use crate::model::expiry::ENTITY_EXPIRY;
use crate::model::kinds::registry::EntityWork;
use crate::model::turn_failure::Unhandled;
use crate::operations::erasure::handling::handle_erase;
use crate::operations::import::patch::patch_work;
use crate::operations::import::put::{put_work, refusal_of};
use crate::persistence::side_records::{EXPIRE, SideRecord};
use crate::persistence::tombstones::stored_tombstone;
use crate::routing::packing::EntityCall;

pub(super) const REQUEST: u32 = number_of(WorkflowRequest::ID);
const STEP_ASK: u32 = number_of(StepAsk::ID);
pub(super) const KEYED: u32 = number_of(KeyedMessage::ID);
const ERASE: u32 = number_of(EraseEntity::ID);
const EXPIRY: u32 = number_of(EXPIRE);

pub(super) type SideHandler = fn(&mut Region, SideMessage<'_>) -> Result<CallOutcome, Unhandled>;

impl Region {
    /// The feature that handles the messages with this number. `None` if the entity does.
    pub(super) fn side_handler(message: u32) -> Option<SideHandler> {
        Some(match message {
            REQUEST => |region, message| {
                region.admit_request(message)?;
                region.with_workflows(|it, turn| it.handle_request(turn, message))
            },
            STEP_ASK => |region, message| handle_step_ask(region, message),
            KEYED => |region, message| region.with_keys(|keys, turn| keys.handle(turn, message)),
            ERASE => |region, message| handle_erase(region, message),
            ENTITY_EXPIRY => Self::handle_expiry,
            PUT_LINES => Self::handle_import,
            LIVE_ASK => Self::handle_live_ask,
            RULED => Self::handle_ruled_call,
            VISIT => Self::handle_visit,
            HISTORY_REQUEST | HISTORY_EXPIRY => Self::handle_history,
            EXPIRY => Self::expire_record,
            _ => return None,
        })
    }

    pub(super) fn handle_side_message(
        &mut self,
        message: SideMessage<'_>,
        handle: SideHandler,
    ) -> CallOutcome {
        let SideMessage { origin, entity, call } = message;
        let is_named = entity.contains('/') && id_of(entity).len() <= ID_BYTES_MAX;
        let handled = if is_named { handle(self, message) } else { Err(Cause::TooLarge.into()) };
        self.ruled = RuledTurn::default();
        match handled {
            Ok(outcome) => outcome,
            Err(Unhandled::Paged) => self.defer(origin, entity, call),
            Err(Unhandled::Refused(refusal)) => {
                let after = self.tenure.backlog.last;
                let answer = self.without_changes(refused(refusal.cause()));
                self.hold(origin, &call.entity, answer, Changed::default(), after)
            }
        }
    }

    /// The side records that handling a message reads.
    pub(crate) fn side_records_of(name: &str, call: &EntityCall) -> Vec<String> {
        let names = match call.message {
            REQUEST => side_body(call).map(|WorkflowRequest { id, operation, .. }| {
                let mut names = vec![SideRecord::Open.name(name, &id), SideRecord::Ended.name(name, &id)];
                if let WorkflowOperation::Start { .. } | WorkflowOperation::StartChild { .. } = operation {
                    names.extend([SideRecord::Uses.name(name, &id), stored_tombstone(name)]);
                }
                names
            }),
            KEYED | VISIT => {
                side_body(call).map(|KeyedMessage { key, .. }| vec![SideRecord::Answer.name(name, &key)])
            }
            ERASE | PUT_LINES => Ok(vec![stored_tombstone(name)]),
            RULED => {
                let inner =
                    RuledCall::in_body(&call.body).filter(|it| it.message != RULED).ok_or(Cause::Decode);
                inner.map(|RuledCall { message, body, .. }| {
                    Self::side_records_of(name, &EntityCall { message, body, ..call.clone() })
                })
            }
            _ => Ok(Vec::new()),
        };
        names.unwrap_or_default()
    }

    fn handle_visit(&mut self, visit: SideMessage<'_>) -> Result<CallOutcome, Unhandled> {
        let SideMessage { entity, call, .. } = visit;
        if call.flags.is_foreign {
            return Err(Cause::Denied.into());
        }
        let KeyedMessage { key, message, body, .. } = side_body(call)?;
        // This comes before the waking, so that the job does not blame the entity for an older program.
        let rewriter = self.host.kinds.find(kind_of(entity)).and_then(|it| it.rewriter(message));
        rewriter.and_then(|it| it.rewrite(&body)).ok_or(Cause::Unsupported)?;
        if self.tenure.keys.kept_answer(self, &SideRecord::Answer.name(entity, &key))?.is_none() {
            self.ensure_awake(entity)?;
            let resident = self.tenure.residents.find(entity, self.host.system.core.now());
            if !resident.is_some_and(|it| it.saving.is_stored()) {
                return Err(Cause::NoSuchActor.into());
            }
        }
        self.with_keys(|keys, turn| keys.handle(turn, visit))
    }

    fn handle_import(&mut self, message: SideMessage<'_>) -> Result<CallOutcome, Unhandled> {
        if message.call.flags.is_foreign {
            return Err(Cause::Denied.into());
        }
        let work = self.import_work(message.entity, &message.call.body)?;
        self.run_and_reply(message, work, &mut |answer| Ok((answer, Vec::new())))
    }

    pub(super) fn import_work(
        &mut self,
        entity: &str,
        body: &[u8],
    ) -> Result<EntityWork<'static>, Unhandled> {
        self.ensure_awake(entity)?;
        let refusal = refusal_of(self, entity)?;
        let stored = self
            .tenure
            .residents
            .find(entity, self.host.system.core.now())
            .filter(|it| it.saving.is_stored());
        let present = stored.map(|it| {
            (it.entity.encoded().unwrap_or_default().freeze(), it.saving.unknown().map(str::to_owned))
        });
        let put: PutLines = decode(body, usize::MAX).map_err(|_| Cause::Decode)?;
        Ok(EntityWork::Change(if put.patch.is_some() {
            patch_work(refusal, put, present)
        } else {
            put_work(refusal, put, present.map(|it| it.0))
        }))
    }
}
