//! Sends the ask of a live read, or of the columns of a list.

use synod_actors::actor::EntityEnvelope;
use synod_actors::entity_name::EntityName;
use synod_actors::overload::PossibleEffect;
use synod_wire::error::Cause;
use synod_wire::{decode, encode_body, encode_named};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::messages::live::{LIVE_ASK, LiveAsk, LiveReply};
use crate::routing::handle::Entities;

impl Entities {
    pub(crate) async fn ask_live(
        &self,
        entity: EntityName,
        ask: &LiveAsk,
        is_foreign: bool,
        until: Instant,
    ) -> Result<LiveReply, Cause> {
        let body = if ask.json.is_some() || ask.is_shown || ask.follows || ask.list_ask.is_some() {
            encode_named(ask, None).ok_or(Cause::Encode)?
        } else {
            encode_body(ask)
        };
        let (sender, reply) = oneshot::channel();
        let envelope = EntityEnvelope {
            entity,
            message: LIVE_ASK,
            id: "",
            body,
            until,
            is_foreign,
            answer: Some(sender),
            tell: None,
            trace: None,
            effect: Some(PossibleEffect::NONE),
        };
        self.live_sender(ask.watch).enqueue(envelope).map_err(|_| Cause::MailboxFull)?;
        let reply =
            timeout_at(until, reply).await.map_err(|_| Cause::Timeout)?.map_err(|_| Cause::Cancelled)?;
        decode(&reply.map_err(|error| error.cause)?, usize::MAX).map_err(|_| Cause::Decode)
    }
}
