//! [`NamedActors`]: the actors that have a name, as they come and go.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{Stream, stream};
use parking_lot::Mutex;
use synod_actors::actor::{Accepts, ActorRef, ActorSystem, CloneMessage, Interface, RemoteMessage};
use synod_actors::retry::{Backoff, Resolver, Retry};
use synod_transport::PeerName;
use synod_wire::error::{AskError, Cause};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::kv::{Kv, KvCause, KvError};
use crate::names::choice::Choice;
use crate::names::row::NameLocation;
use crate::rows::Changes;

/// The pause after the names could not be read, and between two attempts of a request.
const PAUSE: Duration = Duration::from_millis(100);

/// The actors that have a name. It follows them as they come and go.
///
/// All handles of one name on a node share their turn and their counts of open requests, so you can get one for each request.
pub struct NamedActors<I> {
    present: watch::Receiver<Arc<[ActorRef<I>]>>,
    here: PeerName,
    load: Arc<GroupLoad<I>>,
}

/// The requests that one node has sent to the actors of a name.
pub(super) struct GroupLoad<I> {
    turn: AtomicU64,
    /// How many requests each actor has not answered.
    busy: Mutex<HashMap<ActorRef<I>, usize>>,
}

/// The resolver of one request.
struct Chooser<'a, I: Interface> {
    actors: &'a NamedActors<I>,
    choice: Choice<'a>,
    present: watch::Receiver<Arc<[ActorRef<I>]>>,
    /// The error while no actor has the name.
    failure: AskError,
}

/// A request that an actor has not answered.
struct InFlightGuard<'a, I: Interface> {
    busy: &'a Mutex<HashMap<ActorRef<I>, usize>>,
    actor: &'a ActorRef<I>,
}

impl<'a, I: Interface> InFlightGuard<'a, I> {
    fn on(actor: &'a ActorRef<I>, busy: &'a Mutex<HashMap<ActorRef<I>, usize>>) -> Self {
        *busy.lock().entry(actor.clone()).or_default() += 1;
        Self { busy, actor }
    }
}

impl<I: Interface> Drop for InFlightGuard<'_, I> {
    fn drop(&mut self) {
        let mut busy = self.busy.lock();
        if let Some(count) = busy.get_mut(self.actor) {
            *count -= 1;
            if *count == 0 {
                busy.remove(self.actor);
            }
        }
    }
}

impl<I> GroupLoad<I> {
    pub(super) fn new(first_turn: u64) -> Self {
        Self { turn: AtomicU64::new(first_turn), busy: Mutex::default() }
    }
}

impl<I> Clone for NamedActors<I> {
    fn clone(&self) -> Self {
        Self { present: self.present.clone(), here: self.here.clone(), load: self.load.clone() }
    }
}

impl<I: Interface> NamedActors<I> {
    /// Reads which actors have the name, and follows the changes from there on.
    pub(super) async fn follow(
        system: &ActorSystem,
        map: &Kv,
        place: NameLocation,
        load: Arc<GroupLoad<I>>,
    ) -> Result<Self, KvError> {
        let changes = Changes::of(system, map, &place.prefix());
        let (sender, present) = watch::channel(place.read(system, map).await?.into());
        let work = update(system.clone(), map.clone(), place, changes, sender);
        let seed = system.env().seed;
        system.core.run(seed as usize, work);
        let here = system.name().clone();
        Ok(Self { present, here, load })
    }

    /// Those that have the name now.
    #[must_use]
    pub fn present(&self) -> Arc<[ActorRef<I>]> {
        self.present.borrow().clone()
    }

    /// Those that have the name after each change. Changes that follow quickly on each other are told as one.
    pub fn changes(&self) -> impl Stream<Item = Arc<[ActorRef<I>]>> + Send + Unpin + use<I> {
        let mut present = self.present.clone();
        present.mark_unchanged();
        Box::pin(stream::unfold(present, |mut present| async {
            present.changed().await.ok()?;
            let now = present.borrow_and_update().clone();
            Some((now, present))
        }))
    }

    /// One of those that have the name now.
    #[must_use]
    pub fn choose(&self, choice: Choice<'_>) -> Option<ActorRef<I>> {
        let busy = self.load.busy.lock();
        let load =
            |actor: &ActorRef<I>| (busy.get(actor).copied().unwrap_or_default(), *actor.node() != self.here);
        choice.of(&self.present.borrow(), self.load.turn.fetch_add(1, Ordering::Relaxed), load).cloned()
    }

    /// Asks one of them. While nobody has the name, the request waits. What is known to have had no effect is sent again, to another one if need be,
    /// until `deadline` has passed.
    ///
    /// # Errors
    /// [`AskError`] says whether the request may have taken effect.
    pub async fn ask<M>(
        &self,
        choice: Choice<'_>,
        message: M,
        deadline: Duration,
    ) -> Result<M::Result, AskError>
    where
        M: RemoteMessage + CloneMessage,
        I: Accepts<M>,
    {
        let until = Instant::now() + deadline;
        let failure = AskError::not_executed(Cause::NoSuchActor);
        let chooser = Chooser { actors: self, choice, present: self.present.clone(), failure };
        let send = move |actor: ActorRef<I>| {
            let message = message.clone();
            async move {
                let _in_flight = InFlightGuard::on(&actor, &self.load.busy);
                actor.ask(message).deadline(until.saturating_duration_since(Instant::now())).await
            }
        };
        let pauses = Backoff::between(PAUSE, PAUSE).pauses(self.load.turn.load(Ordering::Relaxed));
        Retry::new(until, pauses).run(chooser, send).await
    }
}

impl<I: Interface> Resolver for Chooser<'_, I> {
    type Target = ActorRef<I>;

    async fn resolve(&mut self, _: Instant) -> Result<ActorRef<I>, AskError> {
        self.present.mark_unchanged();
        self.actors.choose(self.choice).ok_or(self.failure)
    }

    fn report(&mut self, result: Result<(), AskError>) {
        self.failure = result.err().unwrap_or(self.failure);
    }

    /// A change of the actors ends the pause, so the request waits up to its deadline.
    async fn wait(&mut self, pause: Duration, until: Instant) -> bool {
        tokio::select! {
            biased;
            Ok(()) = self.present.changed() => {}
            () = sleep_until(until.min(Instant::now() + pause)) => {}
        }
        Instant::now() < until
    }
}

/// Reads the names after each change, until nothing follows them any more.
async fn update<I: Interface>(
    system: ActorSystem,
    map: Kv,
    place: NameLocation,
    mut changes: Changes,
    present: watch::Sender<Arc<[ActorRef<I>]>>,
) {
    loop {
        tokio::select! {
            biased;
            () = present.closed() => return,
            () = changes.next() => {}
        }
        let read = loop {
            match place.read(&system, &map).await {
                Ok(read) => break read,
                Err(KvError { cause: KvCause::Stopped, .. }) => return,
                Err(_) if present.is_closed() => return,
                // Those that were known may still be there.
                Err(_) => sleep(PAUSE).await,
            }
        };
        present.send_if_modified(|known| {
            let has_changed = **known != *read;
            if has_changed {
                *known = read.into();
            }
            has_changed
        });
    }
}
