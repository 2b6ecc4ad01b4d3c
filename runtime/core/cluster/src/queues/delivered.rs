//! [`Delivered`]: a message in its handler's hands, until it is confirmed or dropped.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use synod_protocols::NodeId;
use synod_protocols::delivery::{Command, Sequence, StreamId, Ticket};

use crate::queues::end::QueueEnd;

/// A message in its handler's hands. [`Delivered::confirm`] says that it is done; dropped without that — also by a panic — it is handed out
/// again: after half a second, and later each time, up to eight seconds. Of jobs, another receiver is preferred then.
///
/// It is an actix message, so that an actor can handle it ([`crate::queues::ReliableReceiver::hand_to`]).
#[must_use = "dropped without being confirmed, a message comes again"]
pub struct Delivered<M> {
    message: M,
    hold: DeliveryGuard,
}

/// What has to be said when the handler lets go.
struct DeliveryGuard {
    end: Arc<QueueEnd>,
    ticket: Ticket,
    attempt: u32,
    outcome: DeliveryOutcome,
}

enum DeliveryOutcome {
    Dropped,
    /// With the reason.
    Unreadable(String),
    Confirmed,
}

impl<M> Delivered<M> {
    pub(super) fn new(end: Arc<QueueEnd>, ticket: Ticket, attempt: u32, message: M) -> Self {
        Self { message, hold: DeliveryGuard { end, ticket, attempt, outcome: DeliveryOutcome::Dropped } }
    }

    /// It is done, and does not come again to a receiver that lives. Call this after its effects are where they have to be.
    pub fn confirm(mut self) {
        self.hold.outcome = DeliveryOutcome::Confirmed;
    }

    /// The node of the sender.
    #[must_use]
    pub fn producer(&self) -> NodeId {
        self.hold.ticket.producer
    }

    /// All that this sender ever sends; of a durable one it outlives the process. Kept with what the message did, together with
    /// [`Delivered::sequence`], it tells whether that was done before.
    #[must_use]
    pub fn stream(&self) -> StreamId {
        self.hold.ticket.stream
    }

    /// The message's place in the stream, from 1 on without gaps.
    #[must_use]
    pub fn sequence(&self) -> Sequence {
        self.hold.ticket.sequence
    }

    /// How often it was given back: what has an order by this receiver, a job by any, since its sender's process started.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.hold.attempt
    }

    /// The same delivery with another view of its message. If that fails, dropping the delivery sets it aside.
    pub(super) fn try_map<N, E: fmt::Display>(
        mut self,
        view: impl FnOnce(&M) -> Result<N, E>,
    ) -> Result<Delivered<N>, (Self, E)> {
        match view(&self.message) {
            Ok(message) => Ok(Delivered { message, hold: self.hold }),
            Err(error) => {
                self.hold.outcome = DeliveryOutcome::Unreadable(error.to_string());
                Err((self, error))
            }
        }
    }
}

impl<M> Deref for Delivered<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.message
    }
}

impl<M: 'static> actix::Message for Delivered<M> {
    type Result = ();
}

impl<M: fmt::Debug> fmt::Debug for Delivered<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {:?}", self.stream(), self.sequence(), self.message)
    }
}

impl Drop for DeliveryGuard {
    fn drop(&mut self) {
        let Self { end, ticket, attempt, outcome } = self;
        match outcome {
            DeliveryOutcome::Dropped => {
                end.health.note_dropped(*attempt);
                end.tell(Command::Return(*ticket));
            }
            DeliveryOutcome::Unreadable(reason) => {
                if end.health.note_unreadable(*ticket) {
                    let Ticket { producer, stream, sequence, .. } = *ticket;
                    tracing::warn!(
                        queue = end.name, %producer, %stream, sequence = sequence.0, %reason,
                        "a message cannot be read, and is set aside"
                    );
                }
                end.tell(Command::SetAside(*ticket));
            }
            DeliveryOutcome::Confirmed => end.tell(Command::Confirm(*ticket)),
        }
    }
}
