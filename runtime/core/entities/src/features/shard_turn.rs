//! The view of a shard that its region gives to a feature, such as workflows, idempotency keys or feeds.
//!
//! A feature owns its state, and reaches the shard only through this view. It imports nothing from `host`.

use std::rc::Rc;
use std::sync::Arc;

use actix::ResponseFuture;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use synod_actors::actor::ActorSystem;
use synod_cluster::replicated::Replicated;
use synod_protocols::shard::{MessageId, OwnerEpoch};
use synod_wire::error::Cause;
use synod_wire::{MessageSource, decode};

use crate::limits::quarantine::state::WorkQuarantine;
use crate::model::kinds::registry::{EntityWork, Kinds};
use crate::model::stored_schema::refusals::RecentRefusals;
use crate::model::transaction_call::Inclusion;
use crate::model::turn_failure::{Failed, TurnRefusal, Unhandled};
use crate::persistence::change::ShardChange;
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::scan::{RowScan, ScannedRows};
use crate::persistence::rows::table::UnreadRows;
use crate::persistence::tombstones::{ErasureTombstone, stored_tombstone};
use crate::routing::packing::EntityCall;

/// Reads records, stages changes, runs entities and replies. A send is a change.
///
/// Reads show only committed rounds, so a feature remembers what it has staged until that round is settled.
pub(crate) trait ShardTurn {
    fn shard(&self) -> ShardContext<'_>;

    /// `None` unless this node owns the shard.
    fn tenure(&self) -> Option<OwnerEpoch>;

    /// Whether this node owns the shard, and its journal has all that was acknowledged.
    fn is_current(&self) -> ResponseFuture<bool>;

    /// A committed record.
    fn record(&self, name: &str) -> Result<Option<EntityRecord>, Unhandled>;

    /// Rows, with the changes of all rounds so far.
    fn scan_rows(&self, scan: &RowScan) -> Result<ScannedRows, UnreadRows>;

    /// The region's next read fetches these rows. They stay in memory until a turn of the entity takes effect.
    fn want_rows(&mut self, entity: &str, unread: UnreadRows) -> Unhandled;

    /// Whether a round is committed, and the journal has it.
    fn is_settled(&self, round: u64) -> bool;

    /// The last round with changes. Zero for none in this tenure.
    fn last_round(&self) -> u64;

    /// Whether further changes may be staged.
    fn has_room(&self) -> bool;

    /// Stages changes that take effect together and fit into one round. Gives that round.
    fn stage(&mut self, changes: Vec<ShardChange>) -> u64;

    /// Whether an undecided transaction holds the entity. Its state in memory is tentative then.
    fn is_locked(&self, entity: &str) -> bool;

    /// Wakes an entity for [`ShardTurn::run_work`].
    fn prepare_entity(&mut self, entity: &str) -> Result<EntityReadiness, TurnRefusal>;

    /// Runs work without a caller on an entity that is awake. Pass its changes to [`ShardTurn::stage_work`] at once.
    /// If the work or `check` fails, the entity is unchanged.
    fn run_work(
        &mut self,
        entity: &str,
        work: EntityWork<'_>,
        check: WorkCheck<'_>,
    ) -> Result<(Bytes, Changed), WorkFailure>;

    /// Gives the last round with these changes. Without any, gives the last round that changed the entity.
    fn stage_work(&mut self, entity: &str, changed: Changed) -> u64;

    /// Lets the entity handle a wrapped message, and replies. For a read of an HTTP request it stores nothing, and does not call `wrap`.
    fn run_and_reply(
        &mut self,
        message: SideMessage<'_>,
        work: EntityWork<'_>,
        wrap: AnswerWrapper<'_>,
    ) -> Result<CallOutcome, Unhandled>;

    /// Stages the changes with the message's receipt, and replies once they are committed.
    fn reply(&mut self, message: SideMessage<'_>, turn: SideTurn) -> CallOutcome;

    /// As [`ShardTurn::reply`], for a refusal. Without changes, its sender learns that it had no effect.
    fn refuse(&mut self, message: SideMessage<'_>, turn: SideTurn) -> CallOutcome;

    /// A random number from the shard's seed.
    fn draw(&mut self) -> u64;

    /// Who has written the message inside a side message.
    fn source(&self, message: SideMessage<'_>) -> MessageSource;

    /// Logs a warning about an entity, at a bounded rate.
    fn warn(&mut self, entity: &str, what: &str, reason: &str);
}

/// Lets a task of a feature work on the shard. It does nothing once the tenure has ended.
pub(crate) type TurnAccess = Rc<dyn Fn(&mut dyn FnMut(&mut dyn ShardTurn))>;
/// Accepts or refuses the result and the changes of some work.
pub(crate) type WorkCheck<'a> = &'a dyn Fn(&Bytes, &Changed) -> Result<(), Failed>;
/// Turns an entity's answer into that of the wrapping message, and into further changes.
pub(crate) type AnswerWrapper<'a> = &'a mut dyn FnMut(Bytes) -> Result<(Bytes, Vec<ShardChange>), Failed>;

/// The parts of a shard that stay the same while this node keeps it.
#[derive(Clone, Copy)]
pub(crate) struct ShardContext<'a> {
    pub(crate) number: u32,
    /// The number of shards in its pool.
    pub(crate) shards: u32,
    /// The sender of the shard's messages to itself, such as reminders.
    pub(crate) own_sender: u64,
    pub(crate) system: &'a ActorSystem,
    pub(crate) kinds: &'a Kinds,
    pub(crate) journal: &'a Replicated<Journal>,
    pub(crate) pages: &'a Arc<Pages>,
    pub(crate) quarantine: &'a Arc<WorkQuarantine>,
    pub(crate) refusals: &'a RecentRefusals,
    /// Maximum size of the changes in one round.
    pub(crate) round_bytes_max: usize,
}

/// A message to an entity that a feature handles.
#[derive(Clone, Copy)]
pub(crate) struct SideMessage<'a> {
    pub(crate) origin: CallOrigin,
    pub(crate) entity: &'a str,
    pub(crate) call: &'a EntityCall,
}

/// Whether an entity can run work now.
#[derive(Clone, Copy, Debug)]
pub(crate) enum EntityReadiness {
    Awake,
    /// It can wake once this round is settled.
    After(u64),
    /// A transaction holds it, or its rows are being converted.
    Locked,
    /// Its record is on the disk.
    Paged,
}

/// A message, and the first one of its sender whose answer may not have arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallOrigin {
    pub(crate) id: MessageId,
    pub(crate) first: u64,
}

/// What a region has done with a message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CallOutcome {
    /// The answer has left, because it is true whoever owns the shard.
    Answered,
    /// The answer leaves after a commit, a proof of the tenure or the decision of a transaction.
    Held {
        /// The room that it takes in the reply to its bundle.
        answer_bytes: usize,
    },
    /// An earlier copy is under way, and both get its answer.
    Duplicate,
    /// The region handles it again after a round, a read or the release of a lock.
    Waiting,
    /// Its sender has to send it again.
    SentBack,
}

impl CallOutcome {
    /// An answer of a few bytes at most, which does not count.
    pub(crate) const ACKNOWLEDGED: Self = Self::Held { answer_bytes: 0 };

    /// What it adds to the answers that the region holds back.
    pub(crate) const fn held_bytes(self) -> usize {
        match self {
            Self::Held { answer_bytes } => answer_bytes,
            Self::Answered | Self::Duplicate | Self::Waiting | Self::SentBack => 0,
        }
    }
}

/// Why work without a caller had no effect.
pub(crate) enum WorkFailure {
    /// It needs rows from the disk. Run it again after the region's next read.
    Paged,
    Failed(String),
}

/// What a message does that does not touch its entity.
#[derive(Default)]
pub(crate) struct SideTurn {
    pub(crate) answer: Bytes,
    pub(crate) changes: Vec<ShardChange>,
    /// Without changes: the round on which the answer depends.
    pub(crate) after: u64,
}

/// What a message changes, in two parts that may go into different rounds.
#[derive(Default)]
pub(crate) struct Changed {
    pub(crate) actions: Vec<ShardChange>,
    /// The state that replaces the events, and their count.
    pub(crate) state: Vec<ShardChange>,
    /// Why the state is not saved although that is due.
    pub(crate) unsaved: Option<String>,
    /// Whether a new entity could not store its starting state.
    pub(crate) lacks_start: bool,
    /// Set if an `Err` has dropped all changes.
    pub(crate) undone: Option<UndoneTurn>,
    /// Whether the handler has returned `Err`, also if it has kept its changes.
    pub(crate) is_refused: bool,
    /// The declared unique values that are new, and so need a claim in the same transaction.
    pub(crate) unclaimed: Vec<&'static str>,
    /// How many event numbers an imported state has passed over.
    pub(crate) skipped_numbers: u64,
    /// The calls that the handler adds to its transaction. The link fills in `by`.
    pub(crate) inclusion: Inclusion,
}

/// What a turn whose changes are dropped has left in memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum UndoneTurn {
    Intact,
    /// The entity has to be made anew.
    Torn,
}

/// Fails if the changes of one message take more than `most` bytes.
pub(crate) fn check_size(bytes: usize, most: usize) -> Result<(), Failed> {
    if bytes <= most {
        return Ok(());
    }
    let reason =
        format!("its events, rows, sends and reminders take {bytes} bytes, and the maximum is {most}");
    Err(Failed::at_limit(Cause::TooLarge, reason))
}

/// The last committed erasure of an entity.
pub(crate) fn tombstone_of(
    turn: &dyn ShardTurn,
    entity: &str,
) -> Result<Option<ErasureTombstone>, Unhandled> {
    // In this order, because tombstones may move out of memory meanwhile.
    match turn.shard().journal.inspect(|it| ErasureTombstone::in_memory(it.table(), entity)) {
        None => Ok(turn.record(&stored_tombstone(entity))?.as_ref().and_then(ErasureTombstone::of)),
        found => Ok(found),
    }
}

/// Decodes from a copy, so that a stored part does not keep its whole bundle in memory.
pub(crate) fn side_body<T: DeserializeOwned>(call: &EntityCall) -> Result<T, Cause> {
    decode(&call.body, usize::MAX).map_err(|_| Cause::Decode)
}
