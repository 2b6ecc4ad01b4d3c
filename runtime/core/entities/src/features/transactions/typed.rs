//! [`Transactable`]: turns typed messages into the calls of a transaction, and its answers back into types.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use synod_actors::actor::{
    Accepts, ActorSystem, CallerShare, Core, EntityTarget, Invocation, RemoteMessage, number_of,
};
use synod_actors::entity_name::{id_of, kind_of, name_of};
use synod_protocols::shard::transaction::chain_order;
use synod_wire::error::Cause;
use synod_wire::scope::AnyNode;
use synod_wire::{
    Decoder, Encodable, Form, Rewriter, SpeltNumbers, StructFinder, Wire, check_decoded, encode_body,
    encode_erased,
};

use crate::features::transactions::error::TransactionError;
use crate::messages::transactions::{MESSAGES_MAX, REQUEST_BYTES_MAX, TransactionRequest};
use crate::model::refusal_conversion::RefusalConversion;
use crate::model::settings::EntitySettings;
use crate::model::stored_schema::declared::upgraded;
use crate::model::transaction_call::TransactionCall;
use crate::model::typed::EntityKind;
use crate::model::workflow_steps::pending::TaskScope;
use crate::naming::placement_key::shard_of;
use crate::routing::hosted_declarations::HostedDeclarations;

/// The messages of a transaction: one call of an entity's method, or a tuple, `Vec` or `Option` of such messages.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be part of a transaction",
    note = "pass calls of entities without `.await`, in a tuple or a `Vec`: `(a.withdraw(5), b.deposit(5))`"
)]
pub trait Transactable {
    /// The answers, in the same shape. A `Result` among them is `Ok`.
    type Answers;

    #[doc(hidden)]
    fn add_calls(&self, list: &mut TransactionCalls) -> Result<(), TransactionError>;

    #[doc(hidden)]
    fn take_answers(&self, list: &mut TransactionAnswers) -> Option<Self::Answers>;
}

/// Programs cannot name it, which seals [`Transactable`].
#[derive(Default)]
pub struct TransactionCalls {
    pub(crate) calls: Vec<TransactionCall>,
    /// The node of the first reference that has one.
    pub(crate) core: Option<Arc<Core>>,
    pub(crate) is_foreign: bool,
    /// The body and the type of each call, by position.
    pub(super) sent: Vec<(Bytes, Rewriter)>,
    pub(super) share: Option<CallerShare>,
    /// The number of calls whose methods cannot write.
    pub(super) reads: usize,
    /// Each with the position of its call.
    pub(super) conversions: Vec<(usize, RefusalConversion)>,
    /// For each claim: its position, the name of its `Unique`, and the kind of that one's owners.
    pub(crate) claims: Vec<(usize, &'static str, &'static str)>,
    /// A caller or workflow awaits them before it sends the transaction. Each gives up after a while.
    pub(crate) waits: Vec<PriorWait>,
}

pub(crate) type PriorWait = Box<dyn Fn(ActorSystem) -> BoxFuture<'static, ()> + Send + Sync>;

/// The answers that are not decoded yet.
pub struct TransactionAnswers {
    answers: std::vec::IntoIter<Bytes>,
    decoder: Decoder,
    /// As for [`check_decoded`].
    removed: Option<&'static [&'static str]>,
    /// Empty outside a workflow.
    settings: EntitySettings,
}

impl TransactionCalls {
    pub(crate) fn of(messages: &impl Transactable) -> Result<Self, TransactionError> {
        let mut list = Self::default();
        messages.add_calls(&mut list).map(|()| list)
    }

    pub(crate) fn check_claims(&self, system: &ActorSystem) -> Result<(), TransactionError> {
        for &(position, name, owner_kind) in &self.claims {
            let checked = HostedDeclarations::check_unique(system, name, owner_kind);
            checked.map_err(|cause| TransactionError::Failed { position, cause })?;
        }
        Ok(())
    }

    /// Puts the calls into the order of the chain. Gives the first entity and the encoded request.
    pub(crate) fn into_request(
        mut self,
        pool_of: &dyn Fn(&TransactionCall) -> Option<String>,
        key: Option<String>,
        limit_ms: u64,
    ) -> Result<(String, Bytes), TransactionError> {
        sort_into_chain(&mut self.calls, pool_of);
        let first = self.calls.first().map(|call| call.entity.clone()).unwrap_or_default();
        let body = encode_body(&TransactionRequest { calls: self.calls, key, limit_ms, share: self.share });
        if body.len() > REQUEST_BYTES_MAX { Err(TransactionError::TooLarge) } else { Ok((first, body)) }
    }

    fn note_conversion(&mut self, of_interface: &[Option<RefusalConversion>], message: u16) {
        if let Some(Some(conversion)) = of_interface.get(usize::from(message)) {
            self.conversions.push((self.calls.len(), *conversion));
        }
    }

    fn add(
        &mut self,
        to: Option<&EntityTarget>,
        (value, rewriter): (&dyn Encodable, Rewriter),
        (message, is_fallible, ranks_last): (u32, bool, bool),
    ) -> Result<(), TransactionError> {
        let (position, mut body) = (self.calls.len(), BytesMut::new());
        if position == MESSAGES_MAX {
            return Err(TransactionError::TooLarge);
        }
        let failed = |cause| TransactionError::Failed { position, cause };
        let to = to.ok_or(failed(Cause::Unsupported))?;
        let entity = name_of(kind_of(&to.name), id_of(&to.name)).ok_or(failed(Cause::TooLarge))?;
        let _spelling = SpeltNumbers::enter();
        encode_erased(value, Form::Named, &mut body).map_err(|_| failed(Cause::Encode))?;
        self.core = self.core.take().or_else(|| to.core().ok().cloned());
        self.is_foreign |= to.is_foreign;
        let (position, body) = (position as u8, body.freeze());
        self.sent.push((body.clone(), rewriter));
        self.calls.push(TransactionCall { position, entity, message, body, is_fallible, ranks_last });
        Ok(())
    }
}

/// Shards are ranges of one hash, so the order is the same for any number of them.
pub(super) fn sort_into_chain(
    calls: &mut [TransactionCall],
    pool_of: &dyn Fn(&TransactionCall) -> Option<String>,
) {
    chain_order(calls, |call| {
        (call.rank(), (pool_of(call), shard_of(call.entity.as_bytes(), u32::MAX), call.entity.clone()))
    });
}

impl TransactionAnswers {
    /// `None` unless the answers fit the messages in number and type. References in them are bound to `node`.
    pub(crate) fn decode<T: Transactable>(
        messages: &T,
        answers: Vec<Bytes>,
        node: AnyNode,
        workflow: Option<&TaskScope>,
    ) -> Option<T::Answers> {
        let (removed, settings) = workflow.map(|it| (it.removed, it.settings.clone())).unwrap_or_default();
        let mut list = Self { answers: answers.into_iter(), decoder: Decoder::new(node), removed, settings };
        messages.take_answers(&mut list).filter(|_| list.answers.next().is_none())
    }
}

impl<I: Accepts<M> + EntityKind, M: RemoteMessage> Transactable for Invocation<I, M> {
    type Answers = M::Result;

    fn add_calls(&self, list: &mut TransactionCalls) -> Result<(), TransactionError> {
        let traits = (number_of(M::ID), <M::Result as Wire>::IS_STD_RESULT, I::IS_LAST_IN_TRANSACTIONS);
        list.note_conversion(I::REFUSAL_CONVERSIONS, <I as Accepts<M>>::POSITION);
        list.reads += usize::from(M::IS_READ);
        list.add(self.to.entity_target(), (&self.message, Rewriter::of::<M>()), traits)
    }

    fn take_answers(&self, list: &mut TransactionAnswers) -> Option<M::Result> {
        let bytes = list.answers.next()?;
        let bytes = &*upgraded(&list.settings, &bytes, StructFinder::of::<M::Result>()).ok()?;
        let answer = list.decoder.decode(bytes, usize::MAX).ok()?;
        check_decoded(bytes, list.removed, Rewriter::of::<M::Result>()).is_ok().then_some(answer)
    }
}

impl<T: Transactable> Transactable for Vec<T> {
    type Answers = Vec<T::Answers>;

    fn add_calls(&self, list: &mut TransactionCalls) -> Result<(), TransactionError> {
        self.iter().try_for_each(|part| part.add_calls(list))
    }

    fn take_answers(&self, list: &mut TransactionAnswers) -> Option<Self::Answers> {
        self.iter().map(|part| part.take_answers(list)).collect()
    }
}

impl<T: Transactable> Transactable for Option<T> {
    type Answers = Option<T::Answers>;

    fn add_calls(&self, list: &mut TransactionCalls) -> Result<(), TransactionError> {
        self.iter().try_for_each(|part| part.add_calls(list))
    }

    fn take_answers(&self, list: &mut TransactionAnswers) -> Option<Self::Answers> {
        self.as_ref().map_or(Some(None), |part| part.take_answers(list).map(Some))
    }
}

macro_rules! tuple {
    ($($part:ident $at:tt),+) => {
        impl<$($part: Transactable),+> Transactable for ($($part,)+) {
            type Answers = ($($part::Answers,)+);

            fn add_calls(&self, list: &mut TransactionCalls) -> Result<(), TransactionError> {
                $(self.$at.add_calls(list)?;)+
                Ok(())
            }

            fn take_answers(&self, list: &mut TransactionAnswers) -> Option<Self::Answers> {
                Some(($(self.$at.take_answers(list)?,)+))
            }
        }
    };
}

tuple!(A 0);
tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
tuple!(A 0, B 1, C 2, D 3);
tuple!(A 0, B 1, C 2, D 3, E 4);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5, G 6);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7);
