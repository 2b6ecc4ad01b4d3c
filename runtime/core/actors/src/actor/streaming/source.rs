//! The actor that owns the source of a stream. It fills one batch ahead of its reader, and stops when the reader's lease ends.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{self, Poll, Waker, ready};
use std::time::Duration;

use actix::{ActorContext, ActorFuture, AsyncContext, Context, ResponseFuture};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use synod_macros::actor;
use synod_wire::error::Cause;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::task::JoinHandle;

use super::batch::{BatchBuffer, StreamBatch};
use super::error::StreamError;
use crate::actor::core::Core;
use crate::actor::handling::handler_scope::HandlerScope;
use crate::actor::lifecycle::pump::{begin_pause, poll_pause};
use crate::actor::restarts::Restarts;
use crate::actor::system::ActorSystem;
use crate::env::Clock;
use crate::overload::ThreadTurn;

/// How long a source and its reader go on without a message from each other.
pub(super) const LEASE: Duration = Duration::from_secs(10);
/// The maximum wait of a pull, and the step in which the lease runs out.
const TICK: Duration = Duration::from_secs(1);
/// A source produces at most this many items before the other actors of its thread get their turn.
const ITEMS_PER_TURN: usize = 128;

/// Polls a source once, and puts its item or its end into the buffer.
pub(super) type Producer = Box<dyn FnMut(&mut task::Context<'_>, &mut BatchBuffer) -> Poll<()> + Send>;

/// All that a reader needs.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StreamAddress {
    pub(super) source: StreamSourceRef,
    /// Each message has to carry it, because a client could guess the reference.
    pub(super) secret: u64,
}

pub(super) struct StreamSource {
    /// `None` once the source has ended.
    producer: Option<Producer>,
    /// The source keeps the span and the restriction of the handler that has opened it.
    scope: HandlerScope,
    clock: Arc<dyn Clock>,
    buffer: BatchBuffer,
    secret: u64,
    /// The number of the batch that the reader waits for. Dropping the sender answers with an empty batch.
    waiting: Option<(u64, oneshot::Sender<StreamBatch>)>,
    /// The source is not polled before the first pull.
    is_wanted: bool,
    /// Counted in ticks, so that a pause of this process does not end the lease.
    silence: Duration,
    production: Option<Waker>,
    /// Set while the source waits for a turn of its thread.
    pause: Option<JoinHandle<()>>,
    _permit: OwnedSemaphorePermit,
}

/// The future in which the actor polls its source.
struct Production;

/// Why a turn of the source has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProductionStop {
    SourceWaits,
    /// The batch is full, or is the last one.
    Full,
    /// The thread's turn is used up, so the items leave without waiting for more.
    OutOfTime,
    /// The source is quick, and goes on filling the batch in its next turn.
    OutOfItems,
}

#[actor("synod.stream", clients, mailbox = 16, restarts = Restarts::never())]
impl StreamSource {
    fn started(&mut self, context: &mut Context<Self>) {
        context.spawn(Production);
        context.run_later(TICK, Self::tick);
    }

    pub(super) fn pull(&mut self, secret: u64, number: u64) -> ResponseFuture<StreamBatch> {
        if secret != self.secret {
            return Box::pin(async { StreamBatch::failed(StreamError::broken(Cause::Denied)) });
        }
        let (sender, batch) = oneshot::channel();
        self.waiting = Some((number, sender));
        self.is_wanted = true;
        self.silence = Duration::ZERO;
        if let Some(production) = self.production.take() {
            production.wake();
        }
        Box::pin(async move { batch.await.unwrap_or_default() })
    }

    pub(super) fn renew(&mut self, secret: u64) {
        if secret == self.secret {
            self.silence = Duration::ZERO;
        }
    }

    pub(super) fn close(&mut self, secret: u64, context: &mut Context<Self>) {
        if secret == self.secret {
            context.stop();
        }
    }
}

impl StreamSource {
    /// Starts the actor, as a child of `parent` if there is one.
    pub(super) fn spawn(
        system: &ActorSystem,
        parent: Option<u64>,
        producer: Producer,
        permit: OwnedSemaphorePermit,
    ) -> Result<StreamAddress, StreamError> {
        let secret = new_secret(&system.core);
        let mut source = Some(Self {
            producer: Some(producer),
            scope: HandlerScope::current(),
            clock: system.env().clock.clone(),
            buffer: BatchBuffer::new(system.core.settings.limits.message_bytes_max),
            secret,
            waiting: None,
            is_wanted: false,
            silence: Duration::ZERO,
            production: None,
            pause: None,
            _permit: permit,
        });
        let factory = move || source.take().expect("a source is never restarted");
        let stopped = || StreamError::broken(Cause::Stopped);
        let scope = system.spawn_detached::<Self, ()>(parent, factory).map_err(|_| stopped())?;
        let source = scope.own::<StreamSourceApi>().ok_or_else(stopped)?.into();
        Ok(StreamAddress { source, secret })
    }

    fn tick(&mut self, context: &mut Context<Self>) {
        self.answer();
        self.waiting = None;
        self.silence += TICK;
        if self.silence > LEASE {
            return context.stop();
        }
        context.run_later(TICK, Self::tick);
    }

    /// Polls the source for one turn.
    fn produce(&mut self, task: &mut task::Context<'_>) -> ProductionStop {
        let Self { producer: Some(producer), buffer, scope, clock, .. } = self else {
            return ProductionStop::Full;
        };
        let _entered = scope.enter();
        let turn = ThreadTurn::current();
        let stop = catch_unwind(AssertUnwindSafe(|| {
            for _ in 0..ITEMS_PER_TURN {
                if !buffer.has_room() {
                    break;
                }
                if !turn.allows_messages(&**clock) {
                    return ProductionStop::OutOfTime;
                }
                if producer(task, buffer).is_pending() {
                    return ProductionStop::SourceWaits;
                }
            }
            if buffer.has_room() { ProductionStop::OutOfItems } else { ProductionStop::Full }
        }));
        stop.unwrap_or_else(|_panic| {
            buffer.finish(Err(StreamError::broken(Cause::Panicked)));
            ProductionStop::Full
        })
    }

    /// Answers the waiting pull, unless its batch is empty.
    fn answer(&mut self) {
        let Some((number, sender)) = self.waiting.take() else { return };
        match self.buffer.take(number) {
            // A reader that has given up this pull repeats it.
            Some(batch) => drop(sender.send(batch)),
            None => self.waiting = Some((number, sender)),
        }
    }
}

impl ActorFuture<StreamSource> for Production {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        source: &mut StreamSource,
        _: &mut Context<StreamSource>,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        source.production = Some(task.waker().clone());
        if !source.is_wanted {
            return Poll::Pending;
        }
        ready!(poll_pause(&mut source.pause, task));
        let stop = source.produce(task);
        if source.buffer.has_ended() {
            source.producer = None;
        }
        if stop != ProductionStop::OutOfItems {
            source.answer();
        }
        if stop == ProductionStop::OutOfTime {
            begin_pause(&mut source.pause, task);
        } else if stop != ProductionStop::SourceWaits && source.buffer.has_room() {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

/// A hash of the node's seed, so that one secret says nothing about another.
fn new_secret(core: &Core) -> u64 {
    let number = core.jitter_seed.fetch_add(1, Relaxed);
    let hash =
        digest(&SHA256, [core.settings.env.seed, number, core.now().0].map(u64::to_le_bytes).as_flattened());
    u64::from_le_bytes(*hash.as_ref().first_chunk().expect("a hash has 32 bytes"))
}
