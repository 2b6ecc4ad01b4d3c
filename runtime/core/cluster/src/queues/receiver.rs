//! [`ReliableReceiver`]: takes messages of a queue, and hands them to whoever handles them.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use serde::de::DeserializeOwned;
use synod_actors::actor::CallRules;
use synod_protocols::delivery::{Command, ConsumerId, Refusal, Reply};
use synod_wire::address::stable_hash;
use synod_wire::{DecodeError, Decoder};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use crate::driver::CommandError;
use crate::queue_error::QueueError;
use crate::queues::delivered::Delivered;
use crate::queues::end::{PendingDelivery, QueueEnd};
use crate::queues::options::ReceiverOptions;

/// Takes messages of one type from a queue: from every node that sends to it. When it is dropped, what is not confirmed goes to another
/// receiver.
pub struct ReliableReceiver<M> {
    end: Arc<QueueEnd>,
    hands: UnboundedReceiver<PendingDelivery>,
    /// What the machine calls it, once it has answered.
    consumer: Option<ConsumerId>,
    message: PhantomData<fn() -> M>,
}

/// How often the receiver of an actor looks whether there still is one while nothing comes: no address says when it has lost its own.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Why there is no message.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReceiveError {
    /// The node is going down, or its disk has failed: nothing comes any more. Also in a request that may only read.
    #[error("the node is going down, or its disk has failed")]
    Ended,
}

/// A message that is not of the receiver's type, from [`ReliableReceiver::next_or_unreadable`].
#[derive(Debug)]
#[non_exhaustive]
pub struct UnreadableMessage {
    /// Its bytes. Confirm it to discard the message. If you drop it, the message is set aside.
    pub raw: Delivered<bytes::Bytes>,
    /// Why it cannot be read.
    pub error: DecodeError,
}

impl<M: DeserializeOwned + Send + 'static> ReliableReceiver<M> {
    pub(super) async fn open(end: Arc<QueueEnd>, options: ReceiverOptions) -> Result<Self, QueueError> {
        let (sender, hands) = unbounded_channel();
        if !end.enter(sender) {
            return Err(QueueError::Taken(end.name.clone()));
        }
        // From here on it leaves in order, also when this future is dropped.
        let mut receiver = Self { end, hands, consumer: None, message: PhantomData };
        match receiver.end.command(Command::Consume(options.0)).await? {
            Reply::Consuming(id) => receiver.consumer = Some(id),
            Reply::Refused(Refusal::Failed) => return Err(CommandError::Stopped.into()),
            reply => unreachable!("{reply:?} to the one who takes"),
        }
        Ok(receiver)
    }

    /// The next message. As many are handed out at a time as the options say: whoever keeps them waits for ever.
    ///
    /// A message that cannot be read is set aside, and later ones pass it. It stays unconfirmed, so a later receiver gets it.
    /// `synod status` reports it meanwhile.
    ///
    /// # Errors
    /// [`ReceiveError`].
    pub async fn next(&mut self) -> Result<Delivered<M>, ReceiveError> {
        loop {
            if let Ok(delivered) = self.next_or_unreadable().await? {
                return Ok(delivered);
            }
        }
    }

    /// As [`ReliableReceiver::next`], but also gives the messages that cannot be read, so that you can convert or discard them.
    ///
    /// # Errors
    /// [`ReceiveError`].
    pub async fn next_or_unreadable(
        &mut self,
    ) -> Result<Result<Delivered<M>, UnreadableMessage>, ReceiveError> {
        CallRules::begin_write().or(Err(ReceiveError::Ended))?;
        let PendingDelivery { ticket, attempt, payload } = loop {
            let hand = self.hands.recv().await.ok_or(ReceiveError::Ended)?;
            // What was handed to the receiver before it, and came late, the machine has taken back.
            if Some(hand.ticket.consumer) == self.consumer {
                break hand;
            }
        };
        let raw = Delivered::new(self.end.clone(), ticket, attempt, payload);
        // References in it belong to this node.
        let mut decoder = Decoder::new(self.end.core.clone());
        let limit = self.end.core.settings.limits.message_bytes_max;
        let decoded = raw.try_map(|payload| decoder.decode_guarded(payload, limit));
        Ok(decoded.map_err(|(raw, error)| {
            self.end.meters.unreadable.inc();
            UnreadableMessage { raw, error }
        }))
    }

    /// Lets an actor of this node handle the messages, until it stops: within a second of that, another receiver has room. What cannot be read
    /// is set aside, as by [`ReliableReceiver::next`].
    pub fn hand_to(mut self, actor: Recipient<Delivered<M>>) {
        let core = self.end.core.clone();
        let place = stable_hash(self.end.name.as_bytes()) as usize;
        core.run(place, async move {
            loop {
                let next = timeout(POLL_INTERVAL, self.next()).await;
                // Its address outlives an actor. What is dropped comes again.
                if !actor.connected() {
                    return;
                }
                let Ok(next) = next else { continue };
                match next {
                    Ok(delivered) => actor.do_send(delivered),
                    Err(ReceiveError::Ended) => return,
                }
            }
        });
    }
}

impl<M> Drop for ReliableReceiver<M> {
    fn drop(&mut self) {
        self.end.leave();
    }
}
