//! [`ReliableSender`]: what it accepts is delivered until it is confirmed.

use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::poll_immediate;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::CallRules;
use synod_actors::overload::{FirstCall, PossibleEffect};
use synod_protocols::delivery::{Command, Refusal, Reply, Sequence, StreamId};
use synod_wire::scope::storing;
use synod_wire::{DecodeError, Form, check_nesting, decode, encode};
use tokio::sync::{RwLockReadGuard, SemaphorePermit};

use crate::driver::CommandError;
use crate::queue_error::{QueueError, SendError};
use crate::queues::end::QueueEnd;
use crate::queues::intake::Intake;
use crate::queues::options::SenderOptions;

/// Sends messages of one type to a queue. Clones are the same sender; its messages are delivered also when no clone is left.
///
/// ```
/// use synod::prelude::*;
///
/// async fn order_tea(node: &Node) -> Result<(), Box<dyn std::error::Error>> {
///     let orders = node.reliable_sender::<String>("orders", SenderOptions::in_order()).await?;
///     let sequence = orders.send("tea".to_owned()).await?; // on this node's disk
///     orders.confirmed(sequence).await?; // a receiver has handled it
///     Ok(())
/// }
/// ```
pub struct ReliableSender<M> {
    end: Arc<QueueEnd>,
    options: SenderOptions,
    stream: StreamId,
    /// Whether an encoded message can be read.
    verify: fn(&[u8]) -> Result<(), DecodeError>,
    message: PhantomData<fn(M)>,
}

/// Room for one message.
struct QueuePermit<'a> {
    message: SemaphorePermit<'a>,
    bytes: SemaphorePermit<'a>,
    intake: RwLockReadGuard<'a, Intake>,
}

impl<M: Serialize + Send + 'static> ReliableSender<M> {
    /// The longest message, encoded.
    pub const MESSAGE_BYTES_MAX: usize = 1 << 20;

    pub(super) async fn open(end: Arc<QueueEnd>, options: SenderOptions) -> Result<Self, QueueError> {
        let mut opened = end.opened.get(|| end.produce(options)).await;
        if options.0.durable && matches!(opened, Err(QueueError::Durable(_))) {
            // Said to somebody who asked for less and gave up.
            opened = end.opened.get(|| end.produce(options)).await;
        }
        let (before, stream) = opened?;
        if before != options {
            return Err(QueueError::OtherOptions(end.name.clone()));
        }
        Ok(Self { end, options, stream, verify: check_nesting, message: PhantomData })
    }

    /// Refuses each message that its own type cannot decode, with [`SendError::Encode`]. Without this, only its nesting is checked.
    #[must_use]
    pub fn verified(self) -> Self
    where
        M: DeserializeOwned,
    {
        Self { verify: |bytes| decode::<M>(bytes, usize::MAX).map(drop), ..self }
    }

    /// Has a message delivered; waits for room, and until it is accepted: a durable sender has it on its disk then. Messages keep the order in
    /// which their futures were first polled: one that is kept and not polled any more holds up those after it. A future that is dropped
    /// leaves it open whether the message was accepted.
    ///
    /// The first call of an HTTP request waits for room for at most five seconds, and 200 ms during an overload. It then gets [`SendError::Full`].
    ///
    /// # Errors
    /// [`SendError`]; its outcome says whether the message may be delivered all the same.
    pub async fn send(&self, message: M) -> Result<Sequence, SendError> {
        let (payload, permits) = self.pack(&message)?;
        drop(message);
        if let Some(room) = self.room(permits) {
            return self.push(payload, room).await;
        }
        let waiting = self.end.load.wait(FirstCall::before_effect(), self.wait_for_room(permits));
        let (turn, room) = waiting.await.ok_or(SendError::Full)??;
        // The machine counts messages as they come to it, which is when this is first polled: the next one's turn is after that.
        let mut pushed = pin!(self.push(payload, room));
        let answered = poll_immediate(pushed.as_mut()).await;
        drop(turn);
        match answered {
            Some(answer) => answer,
            None => pushed.await,
        }
    }

    /// As [`ReliableSender::send`], without waiting for room.
    ///
    /// # Errors
    /// As there, and [`SendError::Full`].
    pub async fn try_send(&self, message: M) -> Result<Sequence, SendError> {
        let (payload, permits) = self.pack(&message)?;
        drop(message);
        match self.room(permits) {
            Some(room) => self.push(payload, room).await,
            None if self.end.turn.is_closed() => Err(CommandError::Stopped.into()),
            None => Err(SendError::Full),
        }
    }

    /// Completes when a message that was accepted is confirmed by its handler.
    ///
    /// # Errors
    /// [`SendError::Unknown`] for a number that was not given out, [`SendError::Crowded`]; the node may go down before.
    pub async fn confirmed(&self, sequence: Sequence) -> Result<(), SendError> {
        match self.end.confirmed(sequence).await? {
            Reply::Done => Ok(()),
            Reply::Refused(Refusal::Crowded) => Err(SendError::Crowded),
            Reply::Refused(_) => Err(SendError::Unknown),
            reply => unreachable!("{reply:?} to who awaits"),
        }
    }

    /// All that this sender ever sends: of a durable one, in this process and in those after it.
    #[must_use]
    pub fn stream(&self) -> StreamId {
        self.stream
    }

    fn pack(&self, message: &M) -> Result<(Bytes, u32), SendError> {
        CallRules::check_write_or(SendError::Encode)?;
        let mut payload = BytesMut::new();
        // With names, for what is on a disk may be read by a later version.
        storing(|| encode(message, Form::Named, &mut payload))
            .map_err(|error| SendError::Encode(error.to_string()))?;
        (self.verify)(&payload).map_err(|error| {
            let cure = "nest it less deeply, or change its serde attributes";
            SendError::Encode(format!("it does not read back ({error}): {cure}"))
        })?;
        let bytes = payload.len();
        let limit = Self::MESSAGE_BYTES_MAX.min(self.options.0.bytes_max);
        let permits = u32::try_from(bytes).ok().filter(|_| bytes <= limit);
        Ok((payload.freeze(), permits.ok_or(SendError::TooLarge { bytes })?))
    }

    /// Room that nobody waits for.
    fn room(&self, permits: u32) -> Option<QueuePermit<'_>> {
        if self.end.turn.available_permits() == 0 {
            return None;
        }
        let message = self.end.messages.try_acquire().ok()?;
        let bytes = self.end.bytes.try_acquire_many(permits).ok()?;
        Some(QueuePermit { message, bytes, intake: self.end.intake.try_read().ok()? })
    }

    /// Also gives the turn, which holds back later messages.
    async fn wait_for_room(
        &self,
        permits: u32,
    ) -> Result<(SemaphorePermit<'_>, QueuePermit<'_>), CommandError> {
        // Closed with the machine, which takes nothing any more.
        let closed = |_| CommandError::Stopped;
        let turn = self.end.turn.acquire().await.map_err(closed)?;
        let room = QueuePermit {
            message: self.end.messages.acquire().await.map_err(closed)?,
            bytes: self.end.bytes.acquire_many(permits).await.map_err(closed)?,
            intake: self.end.intake.read().await,
        };
        Ok((turn, room))
    }

    async fn push(&self, payload: Bytes, room: QueuePermit<'_>) -> Result<Sequence, SendError> {
        let bytes = payload.len();
        let QueuePermit { message, bytes: permits, intake } = room;
        if *intake == Intake::Closed {
            return Err(CommandError::Stopped.into());
        }
        // The machine counts from here on, whether anybody waits for its answer or not.
        message.forget();
        permits.forget();
        let not_taken = |error| {
            self.end.messages.add_permits(1);
            self.end.bytes.add_permits(bytes);
            Err(error)
        };
        let effect = PossibleEffect::begin();
        let sent = match self.end.command(Command::Send(payload)).await {
            Ok(Reply::Accepted(sequence)) => Ok(sequence),
            // The machine has given the room back, as it does where nobody waits for the answer.
            Ok(Reply::Refused(Refusal::NoSpace)) => Err(SendError::NoSpace),
            Ok(Reply::Refused(Refusal::Failed)) => not_taken(CommandError::Stopped.into()),
            Ok(reply) => unreachable!("{reply:?} to who has room"),
            Err(error @ (CommandError::Busy | CommandError::NoSuchMachine | CommandError::Stopped)) => {
                not_taken(error.into())
            }
            Err(error @ CommandError::Lost) => Err(error.into()),
        };
        sent.inspect_err(|error: &SendError| effect.fail(error.outcome()))
    }
}

impl<M> Clone for ReliableSender<M> {
    fn clone(&self) -> Self {
        Self {
            end: self.end.clone(),
            options: self.options,
            stream: self.stream,
            verify: self.verify,
            message: PhantomData,
        }
    }
}
