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
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::actor::{ActorRef, ActorSystem, DeadLetter, Interface, Remote, Served, SpawnError};
use crate::error::{AskError, Cause, outcome_code};
use crate::services::transient::hosts::Hosts;
use crate::services::transient::relay::{Relay, Relayed};
use crate::services::transient::words::{LobbyApi, Visit, Visited};

/// How often entities are looked for that are idle or belong elsewhere.
const TICK: Duration = Duration::from_secs(1);

/// How long transient entities of a kind live, and how many there are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransientOptions {
    /// Maximum number on this node. Messages to further ones fail with `MailboxFull`. Default 100,000.
    pub awake_max: usize,
    /// How long one lives without a message. Default 2 minutes.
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
    pub(super) relays: BTreeMap<u32, Relay<I>>,
    /// Starts the actor with an id.
    pub(super) spawn: Box<dyn Fn(String) -> Spawning<I> + Send + Sync>,
}

/// The actor.
pub(super) struct Lobby<I> {
    kind: Arc<TransientKind<I>>,
    guests: Rc<RefCell<BTreeMap<String, Guest<I>>>>,
}

struct Guest<I> {
    /// Each ask that is not answered holds it too.
    actor: Rc<ActorRef<I>>,
    used: Instant,
}

impl<I: Interface> Lobby<I> {
    pub(super) fn new(kind: Arc<TransientKind<I>>) -> Self {
        Self { kind, guests: Rc::default() }
    }

    /// Puts a message into the mailbox of its entity. Gives the answer to wait for.
    async fn admit(&self, visit: &Visit) -> Result<Relayed, AskError> {
        let relay = self.kind.relays.get(&visit.message).ok_or(AskError::not_executed(Cause::Unsupported))?;
        let actor = self.actor(&visit.id).await.map_err(AskError::not_executed)?;
        let deadline = visit.patience_ms.map(Duration::from_millis);
        let mut relayed = (relay.send)(&self.kind.system, (*actor).clone(), &visit.body, deadline);
        if deadline.is_none() {
            return Ok(Box::pin(ready(Ok(relayed.await?))));
        }
        // An ask is sent when it is first polled.
        Ok(match poll_fn(|task| Poll::Ready(relayed.poll_unpin(task))).await {
            Poll::Ready(answer) => Box::pin(ready(answer)),
            Poll::Pending => Box::pin(relayed.inspect(move |_| drop(actor))),
        })
    }

    async fn actor(&self, id: &str) -> Result<Rc<ActorRef<I>>, Cause> {
        let (used, count) = (Instant::now(), self.guests.borrow().len());
        match self.guests.borrow_mut().get_mut(id) {
            Some(guest) if self.lives(guest) => {
                guest.used = used;
                return Ok(guest.actor.clone());
            }
            None if count >= self.kind.options.awake_max => return Err(Cause::MailboxFull),
            Some(_) | None => {}
        }
        let actor = Rc::new((self.kind.spawn)(id.to_owned()).await.map_err(|error| {
            tracing::error!(node = %self.kind.system.name(), id, %error, "a transient entity did not start");
            Cause::Panicked
        })?);
        self.guests.borrow_mut().insert(id.to_owned(), Guest { actor: actor.clone(), used });
        Ok(actor)
    }

    fn lives(&self, guest: &Guest<I>) -> bool {
        self.kind.system.core.registry.find(guest.actor.target().actor).is_ok()
    }

    /// Stops entities that are idle. One that belongs to another node by now is idle sooner.
    fn sweep(&self) {
        let TransientKind { system, options, hosts, .. } = &*self.kind;
        let (now, mut hosts) = (Instant::now(), hosts.lock());
        self.guests.borrow_mut().retain(|id, guest| {
            if Rc::strong_count(&guest.actor) > 1 {
                guest.used = now;
            }
            let is_elsewhere = hosts.owner(id).is_some_and(|lobby| lobby.node() != system.name());
            let stays = now - guest.used <= if is_elsewhere { TICK } else { options.idle };
            if !stays {
                // It may have stopped by itself.
                let _ = system.stop(&guest.actor);
            }
            stays && self.lives(guest)
        });
    }

    fn report(&self, visit: Visit, error: AskError) {
        let TransientKind { system, relays, .. } = &*self.kind;
        let message = relays.get(&visit.message).map_or("", |relay| relay.id).to_owned();
        let node = system.name().clone();
        system.core.dead_letter(DeadLetter { node, actor: 0, message, error, body: Some(visit.body) });
    }
}

impl<I: Interface> Actor for Lobby<I> {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.run_interval(TICK, |lobby, _| lobby.sweep());
    }
}

impl<I: Interface> Supervised for Lobby<I> {}

impl<I: Interface> Remote for Lobby<I> {
    const MAILBOX: usize = 16_384;

    fn serves() -> Vec<Served<Self>> {
        vec![Served::to_members::<LobbyApi>()]
    }
}

impl<I: Interface> Handler<Visit> for Lobby<I> {
    type Result = ResponseFuture<Visited>;

    fn handle(&mut self, visit: Visit, ctx: &mut Context<Self>) -> Self::Result {
        let (lobby, (done, admitted)) =
            (Self { kind: self.kind.clone(), guests: self.guests.clone() }, oneshot::channel());
        let admitting = async move {
            let admitted = lobby.admit(&visit).await;
            if let (Err(error), None) = (&admitted, visit.patience_ms) {
                lobby.report(visit, *error);
            }
            drop(done.send(admitted));
        };
        // Later messages must not overtake this one.
        ctx.wait(admitting.into_actor(self));
        let answer = async { admitted.await.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))?.await };
        Box::pin(answer.map(|answer: Result<Bytes, AskError>| match answer {
            Ok(answer) => Visited::Answered { answer },
            Err(error) => Visited::Failed { cause: error.cause.code(), outcome: outcome_code(error.outcome) },
        }))
    }
}
