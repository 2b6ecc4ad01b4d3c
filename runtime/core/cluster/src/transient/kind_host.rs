//! The transient entities of one kind on one node: starts them, gives them their messages, and stops them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use actix::fut::WrapFuture;
use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture, Supervised};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, poll_fn, ready};
use parking_lot::Mutex;
use synod_actors::actor::{
    ActorRef, ActorSystem, CallEffect, DeadLetter, Interface, Remote, RuledCall, Served, SpawnError,
};
use synod_actors::overload::RequestMark;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::{TraceContext, TraceSpan};
use synod_wire::error::{AskError, Cause, outcome_code};
use synod_wire::{MessageSource, check_nesting};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::transient::backlog::{Backlogs, PendingCall, Pushed};
use crate::transient::hosts::Hosts;
use crate::transient::messages::{TransientApi, TransientCall, TransientReply};
use crate::transient::relay::{Relay, Relayed};

/// How often entities are looked for that are idle or belong elsewhere.
const TICK: Duration = Duration::from_secs(1);
/// An entity with a full backlog that has taken no message for this long loses further ones.
const STALL_TIMEOUT: Duration = Duration::from_millis(100);
const ROOM_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// How long transient entities of a kind live, and how many there are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransientOptions {
    /// Maximum number on this node. Messages to further ones fail with `MailboxFull`. Default 100,000.
    pub awake_max: usize,
    /// How long one lives without a message or an open answer. Default 2 minutes.
    pub idle: Duration,
}

impl Default for TransientOptions {
    fn default() -> Self {
        Self { awake_max: 100_000, idle: Duration::from_secs(120) }
    }
}

type Spawning<I> = LocalBoxFuture<'static, Result<ActorRef<I>, SpawnError>>;

/// One kind on one node.
pub(super) struct TransientKind<I> {
    pub(super) system: ActorSystem,
    pub(super) options: TransientOptions,
    pub(super) hosts: Mutex<Hosts>,
    pub(super) relays: VecMap<u32, Relay<I>>,
    /// Starts the actor with an id.
    pub(super) spawn: Box<dyn Fn(String) -> Spawning<I> + Send + Sync>,
}

/// The actor.
pub(super) struct KindHost<I> {
    kind: Arc<TransientKind<I>>,
    entities: Rc<RefCell<BTreeMap<String, RunningEntity<I>>>>,
    backlogs: Rc<RefCell<Backlogs>>,
}

/// How far a message has come.
enum MailboxAdmission {
    /// The next one may follow. This gives the answer.
    Entered(Relayed),
    /// A tell that waits for room in the mailbox.
    Blocked(Relayed),
}

struct RunningEntity<I> {
    /// Each ask that is not answered holds it too.
    actor: Rc<ActorRef<I>>,
    used: Instant,
}

impl<I: Interface> KindHost<I> {
    pub(super) fn new(kind: Arc<TransientKind<I>>) -> Self {
        Self { kind, entities: Rc::default(), backlogs: Rc::default() }
    }

    /// Puts a message into the mailbox of its entity, or into its backlog.
    async fn enter(self, mut pending: PendingCall) {
        let pending = loop {
            let pushed = self.backlogs.borrow_mut().push(pending);
            match pushed {
                Pushed::Queued => return,
                Pushed::Direct(pending) => break pending,
                // Senders are slowed down rather than lose messages, while the entity takes some.
                Pushed::Full(refused, advanced) if advanced.elapsed() < STALL_TIMEOUT => pending = refused,
                Pushed::Full(refused, _) => {
                    return self.finish(refused, Err(AskError::not_executed(Cause::MailboxFull)));
                }
            }
            sleep(ROOM_POLL_INTERVAL).await;
        };
        match self.admit(&pending).await {
            Ok(MailboxAdmission::Blocked(telling)) => {
                self.backlogs.borrow_mut().open(pending.call.id.clone());
                actix_rt::spawn(self.drain(pending, telling));
            }
            Ok(MailboxAdmission::Entered(answer)) => self.finish(pending, Ok(answer)),
            Err(error) => self.finish(pending, Err(error)),
        }
    }

    /// Gives an entity a tell that waits for room, and then its backlog.
    async fn drain(self, mut pending: PendingCall, telling: Relayed) {
        let (id, mut admission) = (pending.call.id.clone(), Ok(MailboxAdmission::Blocked(telling)));
        loop {
            let admitted = match admission {
                Ok(MailboxAdmission::Blocked(telling)) => telling.await.map(answered),
                Ok(MailboxAdmission::Entered(answer)) => Ok(answer),
                Err(error) => Err(error),
            };
            self.finish(pending, admitted);
            let Some(next) = self.backlogs.borrow_mut().pop(&id) else { return };
            pending = next;
            admission = self.admit(&pending).await;
        }
    }

    /// Sends a message to its entity, without waiting for room.
    async fn admit(
        &self,
        PendingCall { call, arrived, trace, .. }: &PendingCall,
    ) -> Result<MailboxAdmission, AskError> {
        let relay = self.kind.relays.get(&call.message).ok_or(AskError::not_executed(Cause::Unsupported))?;
        let actor = self.actor(&call.id).await.map_err(AskError::not_executed)?;
        let deadline = call.patience_ms.map(|ms| Duration::from_millis(ms).saturating_sub(arrived.elapsed()));
        if deadline == Some(Duration::ZERO) {
            return Err(AskError::not_executed(Cause::Timeout));
        }
        let ruled = RuledCall::in_body(&call.body);
        let restriction = ruled.as_ref().and_then(|it| it.rules.restriction());
        let body = ruled.as_ref().map_or(&call.body, |it| &it.body);
        self.check_parameters(&actor, relay.id, body)?;
        let mut relayed = (relay.send)(&self.kind.system, (*actor).clone(), body, deadline);
        // A message is sent when it is first polled.
        let sender = trace.map(TraceSpan::passing);
        let first_poll = poll_fn(|task| {
            let _request = call.is_refusable.then(RequestMark::enter_relayed);
            let _entered = restriction.map(CallEffect::enter);
            Poll::Ready(relayed.poll_unpin(task))
        });
        let polled = TraceSpan::around(sender.as_ref(), first_poll).await;
        if let Poll::Ready(answer) = polled {
            return answer.map(answered).map(MailboxAdmission::Entered);
        }
        let relayed = Box::pin(relayed.inspect(move |_| drop(actor)));
        Ok(if deadline.is_some() {
            MailboxAdmission::Entered(relayed)
        } else {
            MailboxAdmission::Blocked(relayed)
        })
    }

    fn check_parameters(&self, actor: &ActorRef<I>, id: &str, body: &[u8]) -> Result<(), AskError> {
        let system = &self.kind.system;
        // The relay reports a body that is malformed, and an actor that has ended.
        let Some(mailbox) = system.mailbox_of(actor).filter(|_| check_nesting(body).is_ok()) else {
            return Ok(());
        };
        let checked = mailbox.offer.check_parameters(id, body, MessageSource::Node);
        checked.map_err(|lost| system.core.unreadable_message(id, &lost))
    }

    fn finish(&self, pending: PendingCall, admitted: Result<Relayed, AskError>) {
        if let (Err(error), None) = (&admitted, pending.call.patience_ms) {
            self.report(pending.call, *error);
        }
        drop(pending.admitted.send(admitted));
    }

    async fn actor(&self, id: &str) -> Result<Rc<ActorRef<I>>, Cause> {
        let (used, count) = (Instant::now(), self.entities.borrow().len());
        match self.entities.borrow_mut().get_mut(id) {
            Some(entity) if self.lives(entity) => {
                entity.used = used;
                return Ok(entity.actor.clone());
            }
            None if count >= self.kind.options.awake_max => return Err(Cause::MailboxFull),
            Some(_) | None => {}
        }
        let actor = Rc::new((self.kind.spawn)(id.to_owned()).await.map_err(|error| {
            tracing::error!(node = %self.kind.system.name(), id, %error, "a transient entity did not start");
            Cause::Panicked
        })?);
        self.entities.borrow_mut().insert(id.to_owned(), RunningEntity { actor: actor.clone(), used });
        Ok(actor)
    }

    fn lives(&self, entity: &RunningEntity<I>) -> bool {
        self.kind.system.core.registry.find(entity.actor.target().actor).is_ok()
    }

    /// Stops entities that are idle. One that belongs to another node by now is idle sooner.
    fn sweep(&self) {
        let TransientKind { system, options, hosts, .. } = &*self.kind;
        let (now, mut hosts) = (Instant::now(), hosts.lock());
        self.entities.borrow_mut().retain(|id, entity| {
            let has_work = system.mailbox_of(&entity.actor).is_some_and(|mailbox| !mailbox.is_idle());
            if has_work || Rc::strong_count(&entity.actor) > 1 {
                entity.used = now;
            }
            let is_elsewhere = hosts.owner(id).is_some_and(|host| host.node() != system.name());
            let stays = now - entity.used <= if is_elsewhere { TICK } else { options.idle };
            if !stays {
                // It may have stopped by itself.
                let _ = system.stop(&entity.actor);
            }
            stays && self.lives(entity)
        });
    }

    fn report(&self, call: TransientCall, error: AskError) {
        let TransientKind { system, relays, .. } = &*self.kind;
        let message = relays.get(&call.message).map_or("", |relay| relay.id).to_owned();
        let node = system.name().clone();
        system.core.dead_letter(DeadLetter { node, actor: 0, message, error, body: Some(call.body) });
    }
}

impl<I: Interface> Actor for KindHost<I> {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.run_interval(TICK, |host, _| host.sweep());
    }
}

impl<I: Interface> Supervised for KindHost<I> {}

impl<I: Interface> Remote for KindHost<I> {
    const MAILBOX: usize = 16_384;

    fn serves() -> Vec<Served<Self>> {
        vec![Served::to_members::<TransientApi>()]
    }
}

impl<I: Interface> Handler<TransientCall> for KindHost<I> {
    type Result = ResponseFuture<TransientReply>;

    fn handle(&mut self, call: TransientCall, ctx: &mut Context<Self>) -> Self::Result {
        let host = Self {
            kind: self.kind.clone(),
            entities: self.entities.clone(),
            backlogs: self.backlogs.clone(),
        };
        let (done, admitted) = oneshot::channel();
        // Later messages must not overtake this one.
        let (arrived, trace) = (Instant::now(), TraceContext::current());
        ctx.wait(host.enter(PendingCall { call, arrived, trace, admitted: done }).into_actor(self));
        let answer = async { admitted.await.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))?.await };
        Box::pin(answer.map(|answer: Result<Bytes, AskError>| match answer {
            Ok(answer) => TransientReply::Answered { answer },
            Err(error) => {
                TransientReply::Failed { cause: error.cause.code(), outcome: outcome_code(error.outcome) }
            }
        }))
    }
}

fn answered(answer: Bytes) -> Relayed {
    Box::pin(ready(Ok(answer)))
}
