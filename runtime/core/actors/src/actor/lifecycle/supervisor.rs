//! Drives one actor and starts it again as its policy says: address, queue and reference stay, the actor is made anew.
//!
//! actix's own supervisor does not survive a panic. This one drives the actor's future itself and catches what comes out of a
//! poll; what the panicking message left of its batch is handled by the successor, after the policy's wait. Before an actor is
//! started again or ends, its children are stopped.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{self, Poll};

use actix::dev::ContextFut;
use actix::dev::channel::channel;
use actix::{ActorContext, ActorState, Addr, AsyncContext, Context, WeakAddr};
use synod_protocols::prng::Prng;
use synod_wire::error::Cause;
use tokio::time::sleep;

use super::child_shutdown::ChildShutdown;
use super::factory::Scope;
use super::phase::{Next, Phase, StoppingChildren};
use super::pump::{Pump, PumpSource};
use super::stopped_hook::call_stopped;
use crate::actor::failures::{DeclaredActor, PAUSE};
use crate::actor::handling::actor_type::ActorType;
use crate::actor::handling::open_answers::AnswerProgress;
use crate::actor::interface::Remote;
use crate::actor::mailbox::signals::Leaving;
use crate::actor::restarts::{History, Restarts, When};
use crate::actor::terminated::Reason;
use crate::actor_instances::{replace_spare, with_successor};
use crate::overload::ThreadTurn;
use crate::wait_graph::Waiter;

/// Makes the actor, at first and before each restart.
pub(crate) type Maker<A> = Box<dyn FnMut(&Scope) -> A>;

/// The future that is the actor's task.
pub(crate) struct Supervisor<A: Remote> {
    /// Without an address of its own: the pump among its futures keeps it running.
    actor: Option<ContextFut<A, Context<A>>>,
    source: Rc<PumpSource>,
    make: Maker<A>,
    /// The instance that fills the context while an `async fn` has the actor.
    spare: Option<Box<A>>,
    /// The actor of this node whose child it is.
    parent: Option<u64>,
    /// There is one from the first fall on.
    history: Option<Box<History>>,
    phase: Phase,
}

/// How many messages wait in an actor's actix mailbox before senders that heed it wait too: actix's own default.
const DEFAULT_CAPACITY: usize = 16;

/// Sets the waits of an actor apart from all else that is drawn from the node's seed.
const WAITS: u64 = 0x7265_7374_6172_7473;

impl<A: Remote> Supervisor<A> {
    /// Takes an actor that was made into its care.
    pub(crate) fn start(
        source: PumpSource,
        kind: Arc<ActorType<A>>,
        (actor, spare): (A, Option<Box<A>>),
        make: Maker<A>,
        parent: Option<u64>,
    ) -> (Self, WeakAddr<A>) {
        const {
            // A restart drops the future that holds the instance.
            let loses_state = A::HAS_ASYNC_METHODS && A::HAS_OWN_SUPERVISED;
            assert!(!loses_state, "an actor with an `async fn` cannot be `supervised`");
        }
        if A::HAS_ASYNC_METHODS {
            let name = source.core().registry.name_of(source.mailbox().actor);
            source.mailbox().signals.set_waiter(Waiter::actor(name, kind.offer.type_name));
        }
        let source = Rc::new(source);
        // What `Context::new` does too, which lets nobody have the address that it makes.
        let (sender, receiver) = channel(DEFAULT_CAPACITY);
        let address = Addr::new(sender).downgrade();
        let mut ctx = Context::with_receiver(receiver);
        ctx.spawn(Pump::new(source.clone(), kind));
        source.core().counters.actors.inc();
        let actor = Some(ctx.into_future(actor));
        (Self { actor, source, make, spare, parent, history: None, phase: Phase::Running }, address)
    }

    /// Lets the actor run until it has nothing to do.
    fn run(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let Some(actor) = &mut self.actor else { return Poll::Ready(()) };
        let _waiter = A::HAS_ASYNC_METHODS.then(|| self.source.mailbox().signals.waiter().map(Waiter::enter));
        self.source.listening.set(false);
        if A::HAS_ASYNC_METHODS {
            replace_spare(self.spare.take().map(|spare| spare as Box<dyn Any>));
        }
        let polled = catch_unwind(AssertUnwindSafe(|| Pin::new(&mut *actor).poll(task)));
        ThreadTurn::current().end_messages(self.source.clock());
        if A::HAS_ASYNC_METHODS {
            self.spare = replace_spare(None).and_then(|spare| spare.downcast().ok());
        }
        match polled {
            Ok(_) if self.source.panicked.take() => {
                self.report("panicked");
                self.fall(Reason::Panicked);
            }
            Ok(Poll::Pending) => {
                if !self.source.listening.get() {
                    // It waits for something else.
                    self.source.mailbox().signals.keep(task.waker());
                }
                return Poll::Pending;
            }
            Ok(Poll::Ready(())) => {
                let signals = &self.source.mailbox().signals;
                let reason = signals.drained().unwrap_or(Reason::Stopped);
                let leaving = signals.take_leaving().unwrap_or(Leaving { reason, asked: false });
                if leaving.asked || A::RESTARTS.when != When::Ended {
                    self.part(Next::End(leaving.reason));
                } else {
                    self.fall(leaving.reason);
                }
            }
            Err(_) => {
                self.source.open.end_context(Cause::Panicked);
                // One that has refused to stop runs again, and falls like any other.
                let leaves = actor.ctx().state() != ActorState::Running;
                let leaving = self.source.mailbox().signals.take_leaving();
                if let Some(leaving) = leaving.filter(|leaving| leaving.asked && leaves) {
                    // It has been told once that it stops.
                    actor.ctx().terminate();
                    self.report("panicked while it stopped");
                    self.part(Next::End(leaving.reason));
                } else {
                    self.report("panicked");
                    self.fall(Reason::Panicked);
                }
            }
        }
        Poll::Ready(())
    }

    /// Delivers the answers that are ready. Ready if the actor has to be polled again.
    fn answer(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        if !self.source.mailbox().signals.has_open_answers() {
            return Poll::Pending;
        }
        let was_saturated = self.source.is_saturated::<A>();
        match self.source.open.poll(self.source.mailbox(), task) {
            AnswerProgress::Panicked => {
                self.report("panicked in a future");
                self.fall(Reason::Panicked);
                return Poll::Ready(());
            }
            AnswerProgress::Ended if was_saturated => task.waker().wake_by_ref(),
            AnswerProgress::Ended | AnswerProgress::Nothing => {}
        }
        Poll::Pending
    }

    /// The actor fell: it is started again, or has fallen too often.
    fn fall(&mut self, reason: Reason) {
        let (core, mailbox) = (self.source.core(), self.source.mailbox());
        if mailbox.signals.drained().is_some() {
            return self.part(Next::End(reason));
        }
        let allowed = A::RESTARTS;
        let mut wait = if allowed.when == When::Never {
            None
        } else {
            let rng = || Prng::fork(core.settings.env.seed ^ WAITS, mailbox.actor);
            let history = self.history.get_or_insert_with(|| Box::new(History::new(rng())));
            history.ended(core.now(), &allowed)
        };
        if wait.is_none()
            && !A::HAS_OWN_RESTARTS
            && allowed == Restarts::DEFAULT
            && let Some(declaration) = mailbox.signals.declaration()
        {
            core.failures.paused(&declaration, core.now());
            (self.history, wait) = (None, Some(PAUSE));
        }
        self.part(match wait {
            Some(wait) => Next::Restart(reason, wait),
            None if allowed.escalates() => Next::Escalation(reason),
            None => Next::End(reason),
        });
    }

    /// Takes leave of the children, if there are any, before what comes next.
    fn part(&mut self, next: Next) {
        self.source.open.end_context(Cause::Cancelled);
        if self.source.mailbox().signals.close_family() {
            self.go_on(next);
        } else {
            self.phase =
                Phase::Parting(Box::new(StoppingChildren { next, shutdown: ChildShutdown::default() }));
        }
    }

    fn go_on(&mut self, next: Next) {
        match next {
            Next::Restart(reason, wait) => {
                let wait = (!wait.is_zero()).then(|| Box::pin(sleep(wait)));
                self.phase = Phase::Resting(reason, wait);
            }
            Next::End(reason) | Next::Escalation(reason) => {
                let escalates = matches!(next, Next::Escalation(_));
                self.end(reason, escalates);
            }
        }
    }

    /// Waits for the end of the children.
    fn wait_for_children(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let (core, mailbox) = (self.source.core(), self.source.mailbox());
        let Phase::Parting(stopping) = &mut self.phase else { return Poll::Ready(()) };
        let StoppingChildren { next, shutdown } = &mut **stopping;
        if let Next::Restart(..) = next
            && mailbox.signals.take_stop()
            && let Some(leaving) = mailbox.signals.take_leaving()
        {
            *next = Next::End(leaving.reason);
        }
        if let Next::End(_) | Next::Escalation(_) = next {
            self.source.give_back();
        }
        if shutdown.poll(core, &mailbox.signals, task).is_pending() {
            return Poll::Pending;
        }
        let next = *next;
        self.go_on(next);
        Poll::Ready(())
    }

    /// Waits for its turn to be started again, or for its end.
    fn rest(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let Phase::Resting(fallen, wait) = &mut self.phase else { return Poll::Ready(()) };
        let signals = &self.source.mailbox().signals;
        signals.keep(task.waker());
        if signals.take_stop()
            && let Some(leaving) = signals.take_leaving()
        {
            // There is nobody who could refuse.
            self.end(leaving.reason, false);
            return Poll::Ready(());
        }
        if wait.as_mut().is_some_and(|wait| wait.as_mut().poll(task).is_pending()) {
            self.source.mailbox().park(task.waker());
            return Poll::Pending;
        }
        let fallen = *fallen;
        self.restart(fallen);
        Poll::Ready(())
    }

    /// Puts a successor in the place of the actor that fell.
    fn restart(&mut self, fallen: Reason) {
        let Some(running) = &mut self.actor else { return };
        self.phase = Phase::Running;
        self.source.mailbox().signals.open_family();
        // The maker may panic as well, and so may the old actor when it is dropped: each is one more fall.
        let restarted = catch_unwind(AssertUnwindSafe(|| {
            // An actor without an address is not started again.
            let _address = running.address();
            if A::HAS_ASYNC_METHODS && self.spare.is_none() {
                // The context holds the spare, which gets no hook.
                running.ctx().terminate();
                self.spare = Some(Box::new((self.make)(&self.source.scope)));
            }
            call_stopped(running);
            if A::HAS_OWN_SUPERVISED {
                return running.restart();
            }
            with_successor((self.make)(&self.source.scope), || running.restart())
        }));
        match restarted {
            Ok(true) => {
                let core = self.source.core();
                let kind = core.catalogue.kind::<A, ActorType<A>>();
                let kind = kind.expect("it was kept with the first actor of the type");
                running.ctx().spawn(Pump::new(self.source.clone(), kind));
                core.counters.restarted(fallen);
                if let Some(history) = &mut self.history {
                    history.started(core.now());
                }
            }
            Ok(false) => unreachable!("there is an address"),
            Err(_) => {
                self.report("panicked while it was started again");
                self.fall(Reason::Panicked);
            }
        }
    }

    /// Heeds what cannot wait for the actor's own turn.
    fn heed(&mut self) {
        let signals = &self.source.mailbox().signals;
        if let Some(reason) = signals.take_kill() {
            match &mut self.phase {
                Phase::Running | Phase::Resting(..) => self.part(Next::End(reason)),
                Phase::Parting(stopping) => match stopping.next {
                    Next::Restart(..) => stopping.next = Next::End(reason),
                    // It is ending anyway.
                    Next::End(_) | Next::Escalation(_) => {}
                },
            }
        } else if signals.take_fall()
            && let Phase::Running = self.phase
        {
            self.report("falls with a child");
            self.fall(Reason::Escalated);
        }
    }

    fn end(&mut self, reason: Reason, escalates: bool) {
        let Some(mut actor) = self.actor.take() else { return };
        if A::HAS_ASYNC_METHODS && self.spare.is_none() {
            // `stopping` must not save the state of the spare.
            actor.ctx().terminate();
        }
        // First: one that refuses to stop runs once more while it is dropped, and is to find nothing to handle.
        self.source.give_back();
        // An actor that is dropped while it runs is told that it stops, and may panic on hearing so.
        if catch_unwind(AssertUnwindSafe(|| drop(actor))).is_err() {
            self.report("panicked while it stopped");
        }
        let (core, mailbox) = (self.source.core(), self.source.mailbox());
        if reason == Reason::Shutdown && core.shutdown.closed.initialized() {
            self.source.open.cancel();
        }
        self.source.open.detach();
        let named =
            || Some(DeclaredActor { name: core.registry.declared_name(mailbox.actor)?, is_permanent: false });
        // Only a failure reads the clock: a simulated one has stopped when its runtime drops the actors.
        if matches!(reason, Reason::Panicked | Reason::Escalated | Reason::Bonded)
            && let Some(declaration) = mailbox.signals.declaration().or_else(named)
        {
            core.failures.ended(&declaration, reason, core.now());
        }
        mailbox.signals.close();
        core.counters.actors.dec();
        core.terminate(mailbox.actor, reason);
        if let Some(parent) = self.parent
            && let Ok(parent) = core.registry.find(parent)
        {
            if escalates {
                core.counters.escalations.inc();
                parent.fall();
            }
            parent.signals.release(mailbox.actor);
        }
    }

    fn report(&self, what: &str) {
        let actor = self.source.mailbox().actor;
        tracing::error!(node = %self.source.core().name(), actor, kind = std::any::type_name::<A>(), "{what}");
    }
}

impl<A: Remote> Future for Supervisor<A> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, task: &mut task::Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        while this.actor.is_some() {
            this.heed();
            let done = match this.phase {
                Phase::Running => this.run(task),
                Phase::Parting(..) => this.wait_for_children(task),
                Phase::Resting(..) => this.rest(task),
            };
            // A signal may have come before the task was kept for it.
            if done.is_pending()
                && this.answer(task).is_pending()
                && !this.source.mailbox().signals.is_urgent()
            {
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }
}

impl<A: Remote> Unpin for Supervisor<A> {}

impl<A: Remote> Drop for Supervisor<A> {
    /// The arbiter stops with actors on it. Children on other arbiters follow.
    fn drop(&mut self) {
        let (core, mailbox) = (self.source.core(), self.source.mailbox());
        for child in mailbox.signals.children() {
            if let Ok(child) = core.registry.find(child) {
                child.stop(Reason::Shutdown);
            }
        }
        self.source.open.cancel();
        self.end(Reason::Shutdown, false);
    }
}
