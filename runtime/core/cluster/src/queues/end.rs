//! This node's end of one queue, as its sender, its receiver and the messages that were handed out share it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::actor::Core;
use synod_actors::overload::CallLoad;
use synod_protocols::Protocol;
use synod_protocols::delivery::{
    Command, Delivery, Event, ProducerOptions, Refusal, Reply, Sequence, StreamId, Ticket,
};
use synod_storage::Log;
use synod_wire::address::MachineId;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::UnboundedSender;

use crate::driver::{CommandError, DriverHandle};
use crate::queue_error::QueueError;
use crate::queues::catalog;
use crate::queues::catalog::QueueCatalogEntry;
use crate::queues::health::QueueHealth;
use crate::queues::intake::SharedIntake;
use crate::queues::meters::QueueMeters;
use crate::queues::opening::Opening;
use crate::queues::options::SenderOptions;

/// A message on its way to the receiver.
pub(super) struct PendingDelivery {
    pub(super) ticket: Ticket,
    pub(super) attempt: u32,
    pub(super) payload: Bytes,
}

/// A question for a confirmation, which is taken back when nobody waits for its answer.
struct ConfirmationRequest<'a> {
    end: &'a QueueEnd,
    sequence: Sequence,
    asker: u64,
    is_open: bool,
}

impl Drop for ConfirmationRequest<'_> {
    fn drop(&mut self) {
        if self.is_open {
            self.end.tell(Command::Forgo { sequence: self.sequence, asker: self.asker });
        }
    }
}

/// One node's end of one queue.
pub(crate) struct QueueEnd {
    pub(super) name: String,
    pub(super) core: Arc<Core>,
    pub(super) meters: QueueMeters,
    pub(super) health: Arc<QueueHealth>,
    driver: DriverHandle<Delivery>,
    machine: MachineId,
    /// Room for messages and for bytes that the machine has and no sender has taken.
    pub(super) messages: Semaphore,
    pub(super) bytes: Semaphore,
    /// Has one permit, which belongs to the first of those who wait for room.
    pub(super) turn: Semaphore,
    /// The HTTP requests that wait for room.
    pub(super) load: Arc<CallLoad>,
    pub(super) intake: SharedIntake,
    /// How many have asked for a confirmation: each has a number.
    askers: AtomicU64,
    is_durable: AtomicBool,
    log: Log,
    /// How it was opened for sending, and the stream.
    pub(super) opened: Opening<(SenderOptions, StreamId), QueueError>,
    /// Where messages go. Bounded by how many the machine hands out at a time.
    receiver: Mutex<Option<UnboundedSender<PendingDelivery>>>,
}

impl QueueEnd {
    pub(super) fn new(
        name: String,
        core: Arc<Core>,
        meters: QueueMeters,
        driver: DriverHandle<Delivery>,
        machine: MachineId,
        log: Log,
        intake: SharedIntake,
    ) -> Self {
        Self {
            health: Arc::new(QueueHealth::new(&name, &meters)),
            name,
            core,
            meters,
            driver,
            machine,
            messages: Semaphore::new(0),
            bytes: Semaphore::new(0),
            turn: Semaphore::new(1),
            load: CallLoad::new("a queue"),
            intake,
            askers: AtomicU64::new(0),
            is_durable: AtomicBool::new(false),
            log,
            opened: Opening::default(),
            receiver: Mutex::default(),
        }
    }

    /// Begins to send.
    pub(super) fn produce(
        self: &Arc<Self>,
        options: SenderOptions,
    ) -> BoxFuture<'static, Result<(SenderOptions, StreamId), QueueError>> {
        let (driver, machine, log) = (self.driver.clone(), self.machine, self.log.clone());
        let entry = QueueCatalogEntry { queue: self.name.clone(), options: options.0 };
        // The end holds this future. Whoever polls it has the end.
        let end = Arc::downgrade(self);
        async move {
            if options.0.durable {
                catalog::enter(&log, machine, &entry).await?;
            }
            let reply = driver.command(machine, Command::Produce(options.0), 0).await?;
            let end = end.upgrade().ok_or(CommandError::Stopped)?;
            match reply {
                Reply::Producing { stream, unconfirmed, messages, bytes } => {
                    end.health.set_overdue_after(options.overdue_time());
                    end.is_durable.store(options.0.durable, Ordering::Relaxed);
                    end.messages.add_permits(messages);
                    end.bytes.add_permits(bytes);
                    end.meters.unconfirmed.inc_by(unconfirmed as i64);
                    Ok((options, stream))
                }
                Reply::Refused(Refusal::Durable) => Err(QueueError::Durable(end.name.clone())),
                Reply::Refused(Refusal::Failed) => Err(CommandError::Stopped.into()),
                reply => unreachable!("{reply:?} to the first who sends"),
            }
        }
        .boxed()
    }

    /// Delivers what the disk holds, until somebody sends.
    pub(crate) async fn resume(&self, options: ProducerOptions) -> Result<(), QueueError> {
        match self.command(Command::Resume(options)).await? {
            Reply::Producing { unconfirmed, .. } => {
                self.is_durable.store(true, Ordering::Relaxed);
                self.meters.unconfirmed.inc_by(unconfirmed as i64);
                Ok(())
            }
            Reply::Refused(Refusal::Failed) => Err(CommandError::Stopped.into()),
            // The disk names it and holds nothing of it: the process before ended in between.
            Reply::Refused(_) => Ok(()),
            reply => unreachable!("{reply:?} to who resumes"),
        }
    }

    /// Whether this node's disk has messages that no handler has confirmed.
    pub(super) fn has_durable_backlog(&self) -> bool {
        self.is_durable.load(Ordering::Relaxed) && self.meters.unconfirmed.get() > 0
    }

    /// Completes when a message is confirmed.
    pub(super) async fn confirmed(&self, sequence: Sequence) -> Result<Reply, CommandError> {
        let asker = self.askers.fetch_add(1, Ordering::Relaxed);
        let mut question = ConfirmationRequest { end: self, sequence, asker, is_open: true };
        let reply = self.command(Command::Await { sequence, asker }).await;
        question.is_open = false;
        reply
    }

    /// Nothing is taken or handed out any more: whoever waits is told.
    pub(super) fn close(&self) {
        *self.receiver.lock() = None;
        for room in [&self.turn, &self.messages, &self.bytes] {
            room.close();
        }
    }

    /// Asks the machine.
    pub(super) async fn command(&self, command: Command) -> Result<Reply, CommandError> {
        let bytes = Delivery::payload_bytes(&command);
        self.driver.command(self.machine, command, bytes).await
    }

    /// Tells the machine, which has bounded how often.
    pub(super) fn tell(&self, command: Command) {
        self.driver.tell(self.machine, command);
    }

    /// Lets a receiver have what is handed out; `false` when there is one.
    pub(super) fn enter(&self, receiver: UnboundedSender<PendingDelivery>) -> bool {
        let mut place = self.receiver.lock();
        let is_free = place.is_none();
        if is_free {
            *place = Some(receiver);
        }
        is_free
    }

    /// The receiver has gone. Said before another one enters, so that the machine hears of it first.
    pub(super) fn leave(&self) {
        let mut place = self.receiver.lock();
        *place = None;
        self.tell(Command::Retire);
    }

    /// Hears the machine, on its driver's thread.
    pub(super) fn hear(&self, event: &Event) {
        match event {
            Event::Hand { ticket, attempt, payload } => {
                self.meters.handed.inc();
                let hand = PendingDelivery { ticket: *ticket, attempt: *attempt, payload: payload.clone() };
                if let Some(receiver) = &*self.receiver.lock() {
                    let sent = receiver.send(hand);
                    debug_assert!(sent.is_ok(), "a receiver leaves its place before its channel closes");
                }
            }
            Event::Room { messages, bytes } => {
                self.messages.add_permits(*messages);
                self.bytes.add_permits(*bytes);
            }
            Event::Accepted => {
                self.meters.accepted.inc();
                self.meters.unconfirmed.inc();
            }
            Event::Confirmed(count) => {
                self.meters.confirmed.inc_by(*count);
                self.meters.unconfirmed.dec_by(*count as i64);
            }
            Event::Resent(count) => {
                self.meters.resent.inc_by(*count);
            }
            Event::Reassigned(count) => {
                self.meters.reassigned.inc_by(*count);
            }
            Event::Repeated => {
                self.meters.repeated.inc();
            }
            Event::Returned => {
                self.meters.returned.inc();
            }
        }
    }
}
