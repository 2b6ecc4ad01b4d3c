//! The messages of transactions. Outboxes, receipts and histories store them by position, so add variants and fields only at the end.
//!
//! A chain or an intent with an idempotency key is stored with the names of its fields, so that release 0.2.1 ignores those that it lacks.
//! So rename no field of them or of their parts.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::{CallerShare, number_of};
use synod_macros::Wire;
use synod_protocols::shard::transaction::{ChainRank, OutboxTraffic};
use synod_wire::error::Cause;
use synod_wire::{Encodable, WireId, decode, encode_body, encode_named};

use crate::messages::included_calls::IncludedCalls;
use crate::model::error_answer::is_error;
use crate::model::transaction_call::{Inclusion, TransactionCall};

/// A [`TransactionRequest`] from a caller.
pub(crate) const TRANSACT: u32 = number_of("synod.transactions.Request");
/// The same inside a workflow's `StepAsk`.
pub(crate) const TRANSACT_STEP: u32 = number_of("synod.transactions.Step");
/// A [`TransactionChain`] for a link of the usual rank, and of the last.
pub(crate) const PREPARE: u32 = number_of("synod.transactions.Prepare");
pub(crate) const PREPARE_LAST: u32 = number_of("synod.transactions.PrepareLast");
pub(crate) const DECIDE: u32 = number_of(IntentDecision::ID);

/// Precedes the request of a caller. It is no MessagePack, so a gateway of an earlier release cannot make a request from JSON.
pub(crate) const REQUEST_MARK: &[u8] = b"\xc1";

/// Maximum number of messages in a transaction.
pub(crate) const MESSAGES_MAX: usize = 64;
/// Maximum size of an encoded request.
pub(crate) const REQUEST_BYTES_MAX: usize = 256 << 10;
/// Maximum size of all answers together. A receipt keeps them.
pub(crate) const ANSWERS_BYTES_MAX: usize = 60 << 10;
/// Maximum deadline.
pub(crate) const LIMIT_MAX_MS: u64 = 60_000;

/// Begins a transaction. It is addressed to the entity of its first call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TransactionRequest {
    /// In the order of the chain.
    pub(crate) calls: Vec<TransactionCall>,
    pub(crate) key: Option<String>,
    pub(crate) limit_ms: u64,
    /// The caller for which the key counts. It needs format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<CallerShare>,
}

/// A transaction on its way to its next link.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TransactionChain {
    pub(crate) id: u64,
    /// Those that remain.
    pub(crate) calls: Vec<TransactionCall>,
    /// The first entity of each link with an intent, and whether that link needs the reply.
    pub(crate) holders: Vec<(String, bool)>,
    /// The answers so far, each with its position.
    pub(crate) answers: Vec<(u8, Bytes)>,
    /// Until the link with the call at position 0 takes it.
    pub(crate) key: Option<TransactionKey>,
    /// The reply, unless the key has one already.
    pub(crate) refusal: Option<TransactionReply>,
    /// Milliseconds since 1970.
    pub(crate) deadline_ms: u64,
    pub(crate) is_foreign: bool,
    /// How long it may still wait for locks, whatever the wall clocks show. It needs format level 3, and is the last field by position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) left_ms: Option<u64>,
    /// With a key, unless a host of release 0.2.1 has passed the chain on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) search: Option<KeySearch>,
    /// Whether a handler has told or published something, which no abort undoes. It needs format level 5.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_told: bool,
    /// All calls that handlers are known to include. Those of earlier handlers have only their positions. It needs format level 5.
    #[serde(default, skip_serializing_if = "IncludedCalls::is_empty")]
    pub(crate) included: IncludedCalls,
    /// The refusal of an included call. It counts only once all earlier handlers have included the same calls as before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) open_refusal: Option<TransactionReply>,
}

/// Lets each link look for an earlier attempt, whose first message may have been another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeySearch {
    pub(crate) key: String,
    /// The caller's calls in all links so far.
    pub(crate) passed: Vec<TransactionCall>,
}

/// What a key keeps of one message of its transaction.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct KeptCall {
    /// The hash of the entity's name.
    pub(crate) entity: u64,
    pub(crate) message: u32,
    pub(crate) fingerprint: u64,
    /// The body, if it is short.
    pub(crate) request: Bytes,
}

/// An idempotency key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TransactionKey {
    /// The name of its side record.
    pub(crate) record: String,
    pub(crate) fingerprint: u64,
    pub(crate) is_foreign: bool,
    /// In an intent: the encoded [`KeptCall`] of each position.
    #[serde(default, skip_serializing_if = "Bytes::is_empty")]
    pub(crate) calls: Bytes,
    /// Only a chain with a search has it, so it is never stored by position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<CallerShare>,
}

/// Ends an intent. The answer says whether there was one.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "bool")]
#[wire(id = "synod.transactions.Decision")]
pub(crate) struct IntentDecision {
    pub(crate) id: u64,
    pub(crate) link: u8,
    pub(crate) is_commit: bool,
    pub(crate) reply: Option<TransactionReply>,
}

/// What the caller is told.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) enum TransactionReply {
    /// The answers, by position.
    Done(Vec<Bytes>),
    /// A position, and its answer, which is an `Err`.
    Refused(u8, Bytes),
    /// A position, and the code of a cause.
    Failed(u8, u8),
    Conflict,
    Unavailable,
    /// An operator has committed it, so it has no answers.
    Resolved,
    /// An encoded reply, if the calls at these positions repeat the kept ones. The key's host lacks their types. It needs format level 3.
    IfRepeated(Bytes, Vec<(u8, KeptCall)>),
    /// Only for a request with a share.
    OverShare,
    /// The encoded reply to a chain in which a handler has told or published something. It needs format level 5.
    AfterTell(Bytes),
    /// An encoded [`Inclusion`] that the chain lacks. The first link begins a further attempt, so no caller gets it. It needs format level 5.
    Included(Bytes),
    /// As `Refused`, for an included call. It also has the number of that message, which tells the type of the error. It needs format level 5.
    IncludedRefused(u8, Bytes, u32),
}

/// Asks the host of a shard for its intents: all, or those of one transaction. `None` if the node is not the host.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<ShardIntents>")]
#[wire(id = "synod.transactions.Intents")]
pub(crate) struct AskIntents(pub(crate) Option<u64>);

#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct ShardIntents {
    pub(crate) open: Vec<OpenTransaction>,
    /// Whether the outbox has a message of the one transaction.
    pub(crate) is_sending: bool,
    /// Whether a handler has refused the one transaction.
    #[serde(default)]
    pub(crate) is_refused: bool,
}

/// The part of an undecided transaction in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct OpenTransaction {
    /// 16 hexadecimal digits, the same in all its shards.
    pub id: String,
    /// The number of this part, from 0 on.
    pub link: u8,
    /// The entities that it locks here, as `kind/id`. A part 0 without changes may only wait for the decision, and lock nothing.
    pub locked: Vec<String>,
    /// The next entity.
    pub waits_for: String,
    /// The last entity, whose shard commits first.
    pub decided_by: String,
    /// For how long it has held the locks.
    pub age_ms: u64,
    /// Whether the shard of the next entity has confirmed the transaction.
    pub is_passed_on: bool,
    /// The first eight changes that a commit applies here, as short texts for an operator.
    #[serde(default)]
    pub changes: Vec<String>,
}

impl TransactionCall {
    pub(crate) const fn rank(&self) -> ChainRank {
        if self.ranks_last { ChainRank::Last } else { ChainRank::Usual }
    }

    pub(crate) const fn failure(&self, cause: Cause) -> TransactionReply {
        TransactionReply::Failed(self.position, cause.code())
    }

    /// Adds its answer to those so far, which may take `bytes_max`. Fails with the reply if the answer aborts the transaction.
    pub(crate) fn accept(
        &self,
        answer: Bytes,
        answers: &mut Vec<(u8, Bytes)>,
        bytes_max: usize,
    ) -> Result<(), TransactionReply> {
        if answers.iter().map(|(_, it)| it.len()).sum::<usize>() + answer.len() > bytes_max {
            return Err(self.failure(Cause::TooLarge));
        }
        if self.is_fallible && is_error(&answer) {
            return Err(TransactionReply::Refused(self.position, answer));
        }
        answers.push((self.position, answer));
        Ok(())
    }

    /// The same for an included call, whose answer nobody reads unless it is a refusal.
    pub(crate) fn accept_unread(&self, answer: Bytes, bytes_max: usize) -> Result<(), TransactionReply> {
        if !self.is_fallible || !is_error(&answer) {
            return Ok(());
        }
        if answer.len() > bytes_max {
            return Err(self.failure(Cause::TooLarge));
        }
        Err(TransactionReply::IncludedRefused(self.position, answer, self.message))
    }
}

impl TransactionReply {
    pub(crate) fn done(mut answers: Vec<(u8, Bytes)>) -> Self {
        answers.sort_by_key(|(position, _)| *position);
        Self::Done(answers.into_iter().map(|(_, answer)| answer).collect())
    }

    /// The reply inside an [`TransactionReply::AfterTell`], or else this one.
    pub(crate) fn plain(self) -> Self {
        match &self {
            Self::AfterTell(reply) => decode(reply, usize::MAX).unwrap_or(self),
            _ => self,
        }
    }

    /// The position of the call that has refused or failed.
    pub(crate) const fn position(&self) -> Option<u8> {
        match self {
            Self::Refused(position, _) | Self::IncludedRefused(position, ..) | Self::Failed(position, _) => {
                Some(*position)
            }
            _ => None,
        }
    }

    /// Gives the refusal or failure of an included call the position of the caller's call that has led to it.
    pub(crate) fn for_caller(mut self, included: &IncludedCalls) -> Self {
        if let Self::IncludedRefused(position, ..) | Self::Failed(position, _) = &mut self {
            *position = included.origin_of(*position);
        }
        self
    }

    /// The inclusion for which an attempt was aborted.
    pub(crate) fn inclusion(&self) -> Option<Inclusion> {
        match self {
            Self::Included(inclusion) => decode(inclusion, usize::MAX).ok(),
            Self::AfterTell(reply) => decode::<Self>(reply, usize::MAX).ok()?.inclusion(),
            _ => None,
        }
    }

    /// Wraps it in an [`TransactionReply::AfterTell`] if a handler `has_told` something.
    pub(crate) fn noting_tell(self, has_told: bool) -> Self {
        if has_told { Self::AfterTell(encode_body(&self)) } else { self }
    }
}

impl TransactionChain {
    /// By position, unless it has a key, or a field that follows an absent one.
    pub(crate) fn encode(&self) -> Bytes {
        match self {
            Self { search: Some(_), .. } | Self { has_told: true, .. } => encode_keyed(self),
            Self { included, .. } if included.is_empty() => encode_body(self),
            // The tuple has the absent fields too. Their names would double the size of each call.
            Self {
                id,
                calls,
                holders,
                answers,
                key,
                refusal,
                deadline_ms,
                is_foreign,
                left_ms,
                search,
                has_told,
                included,
                open_refusal,
            } => encode_body(&(
                id,
                calls,
                holders,
                answers,
                key,
                refusal,
                deadline_ms,
                is_foreign,
                left_ms,
                search,
                has_told,
                included,
                open_refusal,
            )),
        }
    }
}

/// Encodes a chain or an intent that has a key.
pub(crate) fn encode_keyed(value: &dyn Encodable) -> Bytes {
    encode_named(value, None).expect("a derived Serialize of plain data does not refuse")
}

pub(crate) const fn traffic_of(message: u32) -> OutboxTraffic {
    match message {
        PREPARE => OutboxTraffic::Prepare(ChainRank::Usual),
        PREPARE_LAST => OutboxTraffic::Prepare(ChainRank::Last),
        DECIDE => OutboxTraffic::Decision,
        _ => OutboxTraffic::Send,
    }
}
