//! [`UntypedRef`]: asks an actor by the names of its interface and message, for a caller that does not have their types.
//!
//! Messages and answers are named maps. The node's own actors cannot be reached this way.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use synod_transport::PeerName;

use super::core::Core;
use super::offer::{EncodedCall, is_of_the_node};
use super::sending::remote_send::RemoteSend;
use super::sending::route::{Destination, Local, learn_manifest, linked};
use super::system::ActorSystem;
use super::target::Target;
use crate::cluster::{Quarantine, ReplyBody};
use crate::error::{AskError, Cause};
use crate::wire::{Form, Schema, Wire, WireId, encode};

const UNSUPPORTED: AskError = AskError::not_executed(Cause::Unsupported);

/// One actor, and the name of one of its interfaces.
#[derive(Clone)]
pub struct UntypedRef {
    core: Arc<Core>,
    pub(super) target: Target,
    pub(super) interface: Arc<str>,
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct UntypedMessage(Value);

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
    pub async fn ask(&self, message: &str, body: Value, limit: Duration) -> Result<Bytes, AskError> {
        if is_of_the_node(&self.interface) {
            return Err(AskError::not_executed(Cause::Denied));
        }
        if self.target.node == *self.core.name() {
            return self.ask_here(message, &body, limit)?.await;
        }
        let (core, interface) = (&self.core, &*self.interface);
        let (deadline, wait_max) = (core.deadline(limit), limit.min(core.settings.limits.connect_timeout));
        let session = linked(core, &self.target, Quarantine::Holds, wait_max).await?;
        if session.manifests.by_name(interface, message).is_none() {
            learn_manifest(core, &session, interface, deadline).await?;
        }
        let (agreed, window) = session.manifests.by_name(interface, message).ok_or(UNSUPPORTED)?;
        let flow = session.flows.open(self.target.actor, window, Quarantine::Holds);
        let (to, mut message) =
            (Destination::new(self.target.clone(), Some(core.clone())), UntypedMessage(body));
        let mut send =
            RemoteSend { core, to: &to, session: &session, flow: &flow, agreed, message: &mut message };
        let request = send.ask(deadline).await?;
        request.await.map(ReplyBody::into_bytes)
    }

    fn ask_here(
        &self,
        message: &str,
        body: &Value,
        limit: Duration,
    ) -> Result<BoxFuture<'static, Result<Bytes, AskError>>, AskError> {
        if self.target.incarnation != self.core.incarnation() {
            return Err(AskError::not_executed(Cause::StaleIncarnation));
        }
        let mailbox = self.core.registry.find(self.target.actor).map_err(AskError::not_executed)?;
        let interfaces = &mailbox.offer.interfaces;
        let interface = interfaces.iter().position(|it| it.name == &*self.interface).ok_or(UNSUPPORTED)?;
        let asks = &interfaces[interface].named_asks;
        let position = asks.iter().position(|(id, _)| *id == message).ok_or(UNSUPPORTED)?;
        let (ask, mut encoded) = (asks[position].1, BytesMut::new());
        encode(body, Form::Named, &mut encoded).map_err(|_| AskError::not_executed(Cause::Encode))?;
        let interface = interface as u16;
        let to = Arc::new(Destination::Born(self.core.clone(), Local { mailbox, interface }));
        Ok(ask(EncodedCall { to, interface, message: position as u16, body: encoded.freeze(), limit }))
    }
}

impl actix::Message for UntypedMessage {
    type Result = ();
}

impl Wire for UntypedMessage {
    fn describe(schema: &mut Schema) {
        schema.word("untyped");
    }
}

impl WireId for UntypedMessage {
    const ID: &'static str = "synod.Untyped";
}
