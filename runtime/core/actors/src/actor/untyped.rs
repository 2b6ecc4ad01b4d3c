//! [`UntypedRef`]: asks an actor by the names of its interface and message, for a caller that does not have their types.
//!
//! Messages and answers are named maps. The node's own actors cannot be reached this way.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde_json::Value;
use synod_macros::boxed;
use synod_transport::PeerName;
use synod_wire::error::{AskError, Cause};
use synod_wire::{Verbatim, encode_body, normalize_json};
use tokio::time::Instant;

use super::call_rules::{CallEffect, CallRefusal, CallRules, RuledCall};
use super::core::Core;
use super::offer::is_of_the_node;
use super::remote_message::UntypedMessage;
use super::sending::local_ask::ask_ruled;
use super::sending::remote_send::RemoteSend;
use super::sending::route::{Destination, Local, learn_manifest, linked};
use super::system::ActorSystem;
use super::target::Target;
use crate::links::{Quarantine, ReplyBody};
use crate::overload::PossibleEffect;

const UNSUPPORTED: AskError = AskError::not_executed(Cause::Unsupported);

/// One actor, and the name of one of its interfaces.
#[derive(Clone)]
pub struct UntypedRef {
    core: Arc<Core>,
    pub(super) target: Target,
    pub(super) interface: Arc<str>,
}

impl ActorSystem {
    /// The actor with this number in this process of a node.
    #[doc(hidden)]
    #[must_use]
    pub fn untyped(&self, node: PeerName, incarnation: u64, actor: u64, interface: &str) -> UntypedRef {
        let target = Target { node, incarnation, actor };
        UntypedRef { core: self.core.clone(), target, interface: interface.into() }
    }
}

impl UntypedRef {
    /// The actor's node.
    #[must_use]
    pub const fn node(&self) -> &PeerName {
        &self.target.node
    }

    /// Sends the message with this id once, and gives the encoded answer.
    ///
    /// # Errors
    /// [`AskError`] says whether the message may have taken effect.
    pub async fn ask(&self, message: &str, mut body: Value, limit: Duration) -> Result<Bytes, AskError> {
        normalize_json(&mut body);
        let body = encode_body(&body);
        if CallRules::of_reader().is_none() {
            return self.send(CallRules::default(), message, &body, limit).await;
        }
        // The client may have chosen the message, so it has to be a declared read.
        let rules = CallRules { effect: CallEffect::ReadOnly, ..CallRules::default() };
        self.ask_by(rules, message, &body, limit).await?.map_err(CallRefusal::reported)
    }

    /// The same for an encoded message, under the rules of a request.
    ///
    /// # Errors
    /// As [`UntypedRef::ask`].
    #[boxed]
    pub async fn ask_by(
        &self,
        rules: CallRules,
        message: &str,
        body: &Bytes,
        limit: Duration,
    ) -> Result<Result<Bytes, CallRefusal>, AskError> {
        let began = Instant::now();
        match self.send(rules, message, body, limit).await {
            Err(error) if error == AskError::not_executed(Cause::Decode) => {}
            answer => return answer.map(CallRefusal::in_answer),
        }
        // The actor's node takes no rules from a client.
        if rules.effect == CallEffect::ReadOnly {
            let reason = "the actor's node cannot tell whether the method only reads: upgrade it";
            return Ok(Err(CallRefusal::new(Cause::Unreachable, reason)));
        }
        self.send(CallRules::default(), message, body, limit.saturating_sub(began.elapsed())).await.map(Ok)
    }

    async fn send(
        &self,
        rules: CallRules,
        message: &str,
        body: &Bytes,
        limit: Duration,
    ) -> Result<Bytes, AskError> {
        let effect = PossibleEffect::begin();
        let answer = self.deliver(rules, message, body, limit).await;
        match &answer {
            Ok(answer) if CallRefusal::in_answer(answer.clone()).is_err() => effect.rule_out(),
            Ok(_) => {}
            Err(error) => effect.fail(error.outcome),
        }
        answer
    }

    async fn deliver(
        &self,
        rules: CallRules,
        message: &str,
        body: &Bytes,
        limit: Duration,
    ) -> Result<Bytes, AskError> {
        let call = RuledCall { rules, message: 0, body: body.clone() };
        if is_of_the_node(&self.interface) {
            return Err(AskError::not_executed(Cause::Denied));
        }
        if self.target.node == *self.core.name() {
            return self.ask_here(message, call, limit)?.await;
        }
        let (core, interface) = (&self.core, &*self.interface);
        let (deadline, wait_max) = (core.deadline(limit), limit.min(core.settings.limits.connect_timeout));
        let session = linked(core, &self.target, Quarantine::Holds, wait_max).await?;
        if session.manifests.by_name(interface, message).is_none() {
            learn_manifest(core, &session, interface, deadline).await?;
        }
        let (agreed, window) = session.manifests.by_name(interface, message).ok_or(UNSUPPORTED)?;
        let flow = session.flows.open(self.target.actor, window, Quarantine::Holds);
        let body = if rules == CallRules::default() { call.body } else { call.to_body() };
        let (to, mut message) =
            (Destination::new(self.target.clone(), Some(core.clone())), UntypedMessage(Verbatim(body)));
        let mut send = RemoteSend {
            core,
            to: &to,
            session: &session,
            flow: &flow,
            agreed,
            open_call: None,
            message: &mut message,
        };
        let request = send.ask(deadline).await?;
        request.await.map(ReplyBody::into_bytes)
    }

    fn ask_here(
        &self,
        message: &str,
        call: RuledCall,
        limit: Duration,
    ) -> Result<BoxFuture<'static, Result<Bytes, AskError>>, AskError> {
        if self.target.incarnation != self.core.incarnation() {
            return Err(AskError::not_executed(Cause::StaleIncarnation));
        }
        let mailbox = self.core.registry.find(self.target.actor).map_err(AskError::not_executed)?;
        let interfaces = &mailbox.offer.interfaces;
        let interface = interfaces.iter().position(|it| it.name == &*self.interface).ok_or(UNSUPPORTED)?;
        let asks = &interfaces[interface].named_asks;
        let message = asks.iter().position(|it| it.id == message).ok_or(UNSUPPORTED)? as u32;
        let to = Local { mailbox, interface: interface as u16 };
        Ok(ask_ruled(&self.core, to, RuledCall { message, ..call }, limit))
    }
}
