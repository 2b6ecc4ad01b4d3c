//! [`CallRules`]: what the host has to know about a call that an HTTP request has caused.
//!
//! The host has the types and sees the changes. So it converts the JSON, and refuses a read that would write.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_wire::error::{AskError, Cause};
use synod_wire::{
    AnswerType, FieldError, JsonCodec, JsonForm, LostArgument, MessageSource, Rewriter, check_parameters,
    decode, encode_body,
};

use crate::actor::remote_message::RemoteMessage;
use crate::actor::share_counter::CallerShare;
use crate::overload::{PossibleEffect, RequestMark};

thread_local! {
    /// The rules of the request that this thread polls.
    static RULES: RefCell<Option<Box<RequestState>>> = const { RefCell::new(None) };
}

/// No MessagePack begins with it. It marks a refusal among answers, and a [`RuledCall`] among the messages to an actor.
const MARK: &[u8] = &[0xC1];
const NIL: &[u8] = &[0xC0];

/// The rules of one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallRules {
    /// The forms of message and answer. `None` is the stored one.
    pub message: Option<JsonForm>,
    pub answer: Option<JsonForm>,
    pub effect: CallEffect,
    /// The id of the signed-in caller, for an entity's history. It gives no right.
    pub caller: Option<[u32; 4]>,
}

/// What a call may do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CallEffect {
    /// Anything.
    #[default]
    Write,
    /// Anything, but its idempotency key is stored only with a change.
    Read,
    /// It is refused if it would change something.
    ReadOnly,
    /// As `ReadOnly`, but an actor runs a message whose effect it does not declare. Released programs declare none.
    LenientRead,
    /// As `ReadOnly`, but an entity also refuses a method that could write in another state.
    DeclaredRead,
}

/// Why a host has refused a call with rules. It had no effect.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallRefusal {
    cause: u8,
    /// For the client.
    pub reason: String,
    /// The path of the field that is at fault.
    pub field: Option<String>,
}

/// Wraps a message with its rules.
#[derive(Serialize, Deserialize)]
pub struct RuledCall {
    pub rules: CallRules,
    pub message: u32,
    pub body: Bytes,
}

/// What a host needs to apply rules to one type of message.
#[derive(Clone)]
pub struct RuledMessage {
    pub codec: Arc<JsonCodec>,
    pub answer: AnswerType,
    pub rewriter: Rewriter,
    /// The `REMOVED` of its receiver.
    pub removed: &'static [&'static str],
    /// Whether its method is declared so that it cannot write.
    pub is_reading: bool,
    /// Whether its actor declares it neither as a read nor as a write.
    pub is_undeclared: bool,
}

/// The rules in force, the last refusal under them, and the request's share.
type RequestState = (CallRules, Option<CallRefusal>, Option<CallerShare>);

/// Exchanges the thread's state with its own when it is made, and again when it is dropped.
struct RulesGuard<'a>(&'a mut Option<Box<RequestState>>);

/// Restores the thread's state after [`CallEffect::enter`].
pub struct EffectGuard(Option<Box<RequestState>>);

impl CallRules {
    /// Those of the operator's port. It shares idempotency keys with programs, so answers keep their stored form.
    pub const OF_HTTP_API: Self =
        Self { message: Some(JsonForm::Loose), answer: None, effect: CallEffect::Write, caller: None };

    /// Those of a route of the API gateway.
    #[must_use]
    pub const fn of_route(form: JsonForm, effect: CallEffect) -> Self {
        Self { message: Some(form), answer: Some(form), effect, caller: None }
    }

    /// Applies them to all calls that `work` awaits. Also gives the last refusal.
    pub async fn around<F: Future + Unpin>(self, mut work: F) -> (F::Output, Option<CallRefusal>) {
        let mut state: Option<Box<RequestState>> = Some(Box::new((self, None, None)));
        let polled = poll_fn(|task| {
            let _guard = RulesGuard::enter(&mut state);
            Pin::new(&mut work).poll(task)
        });
        (polled.await, state.and_then(|it| it.1))
    }

    /// Lets the rest of the work in [`CallRules::around`] only read.
    pub fn forbid_writes() {
        with_state(|(rules, ..)| rules.effect = CallEffect::LenientRead);
    }

    pub fn current() -> Option<Self> {
        with_state(|(rules, ..)| *rules).filter(|rules| *rules != Self::default())
    }

    /// The current ones, if the request may only read.
    pub fn of_reader() -> Option<Self> {
        Self::current().filter(|rules| rules.is_read_only())
    }

    /// The effect under which the handler of a local ask runs, if the request may only read or has a share to pass on.
    pub(crate) fn inherited() -> Option<CallEffect> {
        with_state(|(rules, _, share)| rules.restriction().or(share.map(|_| CallEffect::Write)))?
    }

    /// Call it before a write, and report a failure of the write to the result.
    ///
    /// # Errors
    /// `Denied` in a request that may only read.
    pub fn begin_write() -> Result<PossibleEffect, AskError> {
        Self::check_write().map(|()| PossibleEffect::begin())
    }

    /// As [`CallRules::begin_write`], for an operation with its own type of error.
    ///
    /// # Errors
    /// What `error` makes of the reason.
    pub fn begin_write_or<E>(error: fn(String) -> E) -> Result<PossibleEffect, E> {
        Self::check_write_or(error).map(|()| PossibleEffect::begin())
    }

    /// Checks the right to write, without beginning a write.
    ///
    /// # Errors
    /// `Denied` in a request that may only read.
    pub fn check_write() -> Result<(), AskError> {
        RequestMark::count_call();
        if Self::of_reader().is_some() { Err(CallRefusal::of_write().reported()) } else { Ok(()) }
    }

    /// The same for an operation with its own type of error.
    ///
    /// # Errors
    /// What `error` makes of the reason.
    pub fn check_write_or<E>(error: fn(String) -> E) -> Result<(), E> {
        Self::check_write().map_err(|_| error("this request may only read".to_owned()))
    }

    /// Whether the request may only read, and has met a refusal. Other callers must not get its results then.
    pub fn has_refused_reader() -> bool {
        with_state(|(rules, refusal, _)| rules.is_read_only() && refusal.is_some()) == Some(true)
    }

    /// The effect that also binds the message's handler, if the request may only read.
    pub fn restriction(self) -> Option<CallEffect> {
        self.is_read_only().then_some(self.effect)
    }

    /// A safe request without a body must not write defaults, as a followed link would.
    pub fn after_conversion(self, json: &[u8], stored: &[u8]) -> Self {
        let is_filled_in = self.effect != CallEffect::Write && json == NIL && stored != NIL;
        if is_filled_in { Self { effect: CallEffect::ReadOnly, ..self } } else { self }
    }

    /// Who has written the message of a call with these rules.
    pub const fn source(self) -> MessageSource {
        if self.message.is_some() { MessageSource::Json } else { MessageSource::Node }
    }

    pub fn is_read_only(self) -> bool {
        !matches!(self.effect, CallEffect::Write | CallEffect::Read)
    }

    /// Whether they refuse a message by its declaration.
    pub(crate) fn refuses(self, message: Option<&RuledMessage>) -> bool {
        let is_lenient = self.effect == CallEffect::LenientRead;
        self.is_read_only() && !message.is_some_and(|it| it.is_reading || (is_lenient && it.is_undeclared))
    }
}

impl CallEffect {
    /// Applies it to this thread's calls. Do not hold the guard across an `await`.
    pub fn enter(self) -> EffectGuard {
        self.enter_with(None)
    }

    /// The same, and counts those calls towards a caller's share.
    pub(crate) fn enter_with(self, share: Option<CallerShare>) -> EffectGuard {
        let state: RequestState = (CallRules { effect: self, ..CallRules::default() }, None, share);
        EffectGuard(replace_state(Some(Box::new(state))))
    }
}

impl CallRefusal {
    /// Its cause is `Denied` for a read that would write.
    #[must_use]
    pub fn error(&self) -> AskError {
        AskError::not_executed(Cause::from_code(self.cause))
    }

    pub fn new(cause: Cause, reason: &str) -> Self {
        Self { cause: cause.code(), reason: reason.to_owned(), field: None }
    }

    pub fn of_write() -> Self {
        Self::new(Cause::Denied, "it writes, and this request may only read")
    }

    pub fn of_argument(name: &str) -> Self {
        let reason = "an argument of the route is no parameter in its host's version of the program";
        Self { field: Some(name.to_owned()), ..Self::new(Cause::Unsupported, reason) }
    }

    pub fn of_field(error: FieldError) -> Self {
        let refusal = Self::new(Cause::Decode, &error.to_string());
        Self { field: Some(error.path).filter(|path| !path.is_empty()), ..refusal }
    }

    pub fn of_lost_argument(lost: &LostArgument) -> Self {
        Self { field: Some(lost.name().to_owned()), ..Self::new(Cause::Decode, &lost.to_string()) }
    }

    /// Keeps it for [`CallRules::around`].
    pub fn reported(self) -> AskError {
        let error = self.error();
        with_state(|(_, last, _)| *last = Some(self));
        error
    }

    pub fn to_answer(&self) -> Bytes {
        [MARK, &encode_body(self)].concat().into()
    }

    pub fn in_answer(answer: Bytes) -> Result<Bytes, Self> {
        answer.strip_prefix(MARK).and_then(|it| decode(it, usize::MAX).ok()).map_or(Ok(answer), Err)
    }
}

impl CallerShare {
    /// Counts the idempotency keys and the starts of workflows in the rest of [`CallRules::around`].
    pub fn make_current(self) {
        with_state(|(.., share)| *share = Some(self));
    }

    pub fn current() -> Option<Self> {
        with_state(|(.., share)| *share)?
    }
}

impl RuledCall {
    pub fn to_body(&self) -> Bytes {
        [MARK, &encode_body(self)].concat().into()
    }

    pub fn in_body(body: &[u8]) -> Option<Self> {
        decode(body.strip_prefix(MARK)?, usize::MAX).ok()
    }
}

impl RuledMessage {
    pub fn of<M: RemoteMessage>() -> Self {
        Self {
            codec: Arc::new(JsonCodec::of::<M>()),
            answer: AnswerType::of::<M::Result>(),
            rewriter: Rewriter::of::<M>(),
            removed: &[],
            is_reading: false,
            is_undeclared: false,
        }
    }

    /// Fails if the message would run without one of the arguments in `body`.
    pub(crate) fn check_parameters(&self, body: &[u8], source: MessageSource) -> Result<(), LostArgument> {
        check_parameters(body, source, self.removed, self.rewriter)
    }
}

impl<'a> RulesGuard<'a> {
    fn enter(state: &'a mut Option<Box<RequestState>>) -> Self {
        let mut guard = Self(state);
        guard.exchange();
        guard
    }

    fn exchange(&mut self) {
        *self.0 = replace_state(self.0.take());
    }
}

impl Drop for RulesGuard<'_> {
    fn drop(&mut self) {
        self.exchange();
    }
}

impl Drop for EffectGuard {
    fn drop(&mut self) {
        replace_state(self.0.take());
    }
}

fn with_state<T>(access: impl FnOnce(&mut RequestState) -> T) -> Option<T> {
    RULES.try_with(|rules| rules.try_borrow_mut().ok()?.as_deref_mut().map(access)).ok()?
}

fn replace_state(state: Option<Box<RequestState>>) -> Option<Box<RequestState>> {
    RULES.try_with(|rules| std::mem::replace(&mut *rules.try_borrow_mut().ok()?, state)).ok()?
}
