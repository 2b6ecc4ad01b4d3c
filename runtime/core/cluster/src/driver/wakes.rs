//! Wakes a driver for a turn when an input arrives or the earliest deadline passes.
//!
//! The driver's one timer lives here; it is armed again only when it has to ring earlier or has rung.
//! A driver that always has work pauses after each [`TURN`] of it, so that the other drivers of its thread get their timers and frames.

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::Stream;
use synod_actors::env::{Clock, spawn_boxed};
use synod_actors::overload::TURN;
use synod_protocols::{Protocol, Timestamp};
use tokio::task::{JoinHandle, yield_now};
use tokio::time::{Instant, Sleep};

use crate::driver::input_queue::InputQueue;

/// It is time for a turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wake;

/// The stream of wakes of one driver; does not end.
pub(crate) struct Wakes<P: Protocol> {
    inputs: Arc<InputQueue<P>>,
    clock: Arc<dyn Clock>,
    /// The earliest deadline, as the driver left it after its last turn.
    deadline: Rc<Cell<Timestamp>>,
    armed: Timestamp,
    timer: Pin<Box<Sleep>>,
    /// When the driver began the turn that has just ended.
    turn_began: Option<Timestamp>,
    /// How long its turns have taken since the last pause.
    worked: Duration,
    /// Ends when the thread has looked at its timers and sockets.
    pause: Option<JoinHandle<()>>,
}

impl<P: Protocol> Wakes<P> {
    pub(crate) fn new(
        inputs: Arc<InputQueue<P>>,
        clock: Arc<dyn Clock>,
        deadline: Rc<Cell<Timestamp>>,
    ) -> Self {
        let timer = Box::pin(tokio::time::sleep(Duration::ZERO));
        Self {
            inputs,
            clock,
            deadline,
            armed: Timestamp::ZERO,
            timer,
            turn_began: None,
            worked: Duration::ZERO,
            pause: None,
        }
    }

    fn poll_pause(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if let Some(began) = self.turn_began.take() {
            self.worked += self.clock.work_time_lately().since(began);
        }
        if self.worked >= TURN {
            self.worked = Duration::ZERO;
            // It is a task of its own, because an input that wakes the driver would end a plain `yield_now` early.
            self.pause = Some(spawn_boxed(yield_now()));
        }
        if let Some(pause) = &mut self.pause {
            // It fails only when the thread ends.
            let _ended = ready!(Pin::new(pause).poll(context));
            self.pause = None;
        }
        Poll::Ready(())
    }

    fn poll_work(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.inputs.poll(context.waker()) {
            return Poll::Ready(());
        }
        loop {
            let deadline = self.deadline.get();
            if deadline == Timestamp::NEVER {
                return Poll::Pending;
            }
            let now = self.clock.now();
            if deadline <= now {
                return Poll::Ready(());
            }
            if deadline < self.armed || self.timer.is_elapsed() {
                self.armed = deadline;
                // The timer's steps are milliseconds: less than one would make it ring at once, and again.
                let delay = self.clock.timer_delay(deadline.since(now)).max(Duration::from_millis(1));
                self.timer.as_mut().reset(Instant::now() + delay);
            }
            if self.timer.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
        }
    }
}

impl<P: Protocol> Stream for Wakes<P> {
    type Item = Wake;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Wake>> {
        ready!(self.poll_pause(context));
        ready!(self.poll_work(context));
        self.turn_began = Some(self.clock.work_time_lately());
        Poll::Ready(Some(Wake))
    }
}
