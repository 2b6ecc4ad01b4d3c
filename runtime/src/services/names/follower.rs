//! [`NamedActors`]: the actors that have a name, as they come and go.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{Stream, stream};
use parking_lot::Mutex;
use synod_protocols::Outcome;
use synod_transport::PeerName;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::actor::{Accepts, ActorRef, ActorSystem, Interface, RemoteMessage};
use crate::error::{AskError, Cause};
use crate::services::kv::{Kv, KvCause, KvError};
use crate::services::names::choice::Choice;
use crate::services::names::row::Place;
use crate::services::rows::Changes;

/// The pause after the names could not be read, and between two attempts of a request.
const PAUSE: Duration = Duration::from_millis(100);

/// The actors that have a name. It follows them: use one for as long as you ask them.
pub struct NamedActors<I> {
    present: watch::Receiver<Arc<[ActorRef<I>]>>,
    turn: AtomicU64,
    here: PeerName,
    /// How many requests each has not answered.
    busy: Mutex<HashMap<ActorRef<I>, usize>>,
}

/// A request that an actor has not answered.
struct Burden<'a, I: Interface> {
    busy: &'a Mutex<HashMap<ActorRef<I>, usize>>,
    actor: &'a ActorRef<I>,
}

impl<'a, I: Interface> Burden<'a, I> {
    fn on(actor: &'a ActorRef<I>, busy: &'a Mutex<HashMap<ActorRef<I>, usize>>) -> Self {
        *busy.lock().entry(actor.clone()).or_default() += 1;
        Self { busy, actor }
    }
}

impl<I: Interface> Drop for Burden<'_, I> {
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

impl<I: Interface> NamedActors<I> {
    /// Reads which actors have the name, and follows the changes from there on.
    pub(super) async fn follow(system: &ActorSystem, map: &Kv, place: Place) -> Result<Self, KvError> {
        let changes = Changes::of(system, map, &place.prefix());
        let (sender, present) = watch::channel(place.read(system, map).await?.into());
        let work = update(system.clone(), map.clone(), place, changes, sender);
        let seed = system.env().seed;
        system.core.run(seed as usize, work);
        let here = system.name().clone();
        Ok(Self { present, turn: AtomicU64::new(seed), here, busy: Mutex::default() })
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
        let busy = self.busy.lock();
        let burden =
            |actor: &ActorRef<I>| (busy.get(actor).copied().unwrap_or_default(), *actor.node() != self.here);
        choice.of(&self.present.borrow(), self.turn.fetch_add(1, Ordering::Relaxed), burden).cloned()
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
        M: RemoteMessage + Clone,
        I: Accepts<M>,
    {
        let until = Instant::now() + deadline;
        let mut present = self.present.clone();
        let mut failure = AskError::not_executed(Cause::NoSuchActor);
        loop {
            present.mark_unchanged();
            if let Some(actor) = self.choose(choice) {
                let _burden = Burden::on(&actor, &self.busy);
                let left = until.saturating_duration_since(Instant::now());
                match actor.ask(message.clone()).deadline(left).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) if error.outcome == Outcome::NotExecuted && has_moved(error.cause) => {
                        failure = error
                    }
                    Err(error) => return Err(error),
                }
            }
            let news = async {
                tokio::select! {
                    _ = present.changed() => {}
                    () = sleep(PAUSE) => {}
                }
            };
            if timeout_at(until, news).await.is_err() {
                return Err(failure);
            }
        }
    }
}

/// Whether the actor may have ended, or may be out of reach, so that another one has the name or will have it.
fn has_moved(cause: Cause) -> bool {
    cause.is_passing() && cause != Cause::Timeout
}

/// Reads the names after each change, until nothing follows them any more.
async fn update<I: Interface>(
    system: ActorSystem,
    map: Kv,
    place: Place,
    mut changes: Changes,
    present: watch::Sender<Arc<[ActorRef<I>]>>,
) {
    loop {
        tokio::select! {
            () = changes.next() => {}
            () = present.closed() => return,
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
