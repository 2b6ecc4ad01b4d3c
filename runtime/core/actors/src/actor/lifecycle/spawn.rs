//! Spawns an actor: gives it a slot, a name, a thread and a supervisor.

use std::any::{Any, type_name};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};

use actix::dev::channel::channel;
use actix::{Addr, WeakAddr};
use futures_util::FutureExt;
use synod_transport::{Lane, Role};
use synod_wire::address::stable_hash;
use synod_wire::{Head, encode_body};
use tokio::sync::oneshot;

use super::factory::{Factory, Scope};
use super::pump::PumpSource;
use super::supervisor::{Maker, Supervisor};
use super::watch::end_here;
use crate::actor::catalogue::{InterfaceKey, InterfaceSlot};
use crate::actor::core::Core;
use crate::actor::handling::actor_type::ActorType;
use crate::actor::interface::{Remote, Served, Serves};
use crate::actor::offer::{MailboxLimits, Offer, Offered};
use crate::actor::reference::ActorRef;
use crate::actor::system::ActorSystem;
use crate::actor::target::Target;
use crate::actor::terminated::Reason;
use crate::env::{Spawner, Start, spawn_boxed};

/// Why an actor did not come to life; nothing of it is left.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// Another actor of this node has the name.
    #[error("the name {0:?} is taken")]
    NameTaken(String),
    /// A client's actors have no names, because nobody looks them up there.
    #[error("actors of a client have no names")]
    NamedOnClient,
    /// Another interface of this name, or too many interfaces, are served by this node.
    #[error("another interface is called {0:?}")]
    InterfaceConflict(&'static str),
    /// The factory panicked with this text, or `started` used up the restarts at once.
    #[error("making the actor panicked: {0}")]
    Panicked(String),
    /// The actor whose child it was to be has ended, or is being started again.
    #[error("the parent has ended, or is being started again")]
    NoParent,
    /// The thread on which it was to live is gone.
    #[error("the thread for the actor is gone")]
    NoPlace,
}

/// An actor that came to life.
pub struct Spawned<A: Remote> {
    #[doc(hidden)]
    pub scope: Scope,
    /// An address of actix is two pieces of memory, and wakes the actor when it is the last one to go: there is one for whoever wants it.
    pub(crate) born: WeakAddr<A>,
    pub(crate) address: OnceLock<Addr<A>>,
}

impl<A: Remote> Spawned<A> {
    /// A reference by one of the actor's interfaces.
    #[must_use]
    pub fn reference<I: Serves<A>>(&self) -> ActorRef<I> {
        let Scope { system, mailbox } = &self.scope;
        // It may handle all messages of an interface that it does not serve.
        self.scope.own().unwrap_or_else(|| {
            let target = Target {
                node: system.name().clone(),
                incarnation: system.incarnation(),
                actor: mailbox.actor,
            };
            ActorRef::new(target, Some(system.core.clone()))
        })
    }

    /// The actor's plain actix address: for messages that never leave the node, past the mailbox and its bounds.
    #[must_use]
    pub fn address(&self) -> &Addr<A> {
        // An actor that has ended takes nothing, as an address to one whose receiver is gone.
        self.address.get_or_init(|| self.born.upgrade().unwrap_or_else(|| Addr::new(channel(1).0)))
    }

    /// Asks the actor to stop.
    pub fn stop(&self) {
        if let Ok(mailbox) = self.scope.system.core.registry.find(self.scope.mailbox.actor) {
            mailbox.stop(Reason::Stopped);
        }
    }
}

impl ActorSystem {
    /// Brings an actor to life under a name: supervised, registered, at a place that follows from the name.
    ///
    /// # Errors
    /// [`SpawnError`]; nothing is left of the actor then.
    pub async fn spawn<A, S>(
        &self,
        name: impl Into<String>,
        factory: impl Factory<A, S>,
    ) -> Result<Spawned<A>, SpawnError>
    where
        A: Remote,
        S: 'static,
    {
        if self.role() == Role::Client {
            return Err(SpawnError::NamedOnClient);
        }
        let name = name.into();
        let place = stable_hash(name.as_bytes()) as usize;
        self.bring(Some(name), SpawnPlace::Place(place), None, factory).await
    }

    /// As [`ActorSystem::spawn`], beside the links where they share their thread with the program's code: for actors that hand on what arrives,
    /// or answer it from a state machine of which the node's owner has said that it is quick.
    #[doc(hidden)]
    pub async fn spawn_by_links<A, S>(
        &self,
        name: String,
        factory: impl Factory<A, S>,
    ) -> Result<Spawned<A>, SpawnError>
    where
        A: Remote,
        S: 'static,
    {
        let place = stable_hash(name.as_bytes()) as usize;
        self.bring(Some(name), SpawnPlace::ByLinks(place), None, factory).await
    }

    /// As [`ActorSystem::spawn`], on this thread, so that the actor can share values with others there.
    #[doc(hidden)]
    pub fn spawn_here<A: Remote>(
        &self,
        name: String,
        make: impl FnMut(&Scope) -> A + 'static,
    ) -> Result<Spawned<A>, SpawnError> {
        let kind = self.kind::<A>()?;
        let mailbox =
            self.core.registry.enter(Some(&name), &kind.offer).ok_or(SpawnError::NameTaken(name))?;
        let scope = Scope { system: self.clone(), mailbox };
        let born = PendingSpawn::new(scope.clone(), None).start(kind, Box::new(make));
        Ok(Spawned { scope, born: born.map_err(SpawnError::Panicked)?, address: OnceLock::new() })
    }

    /// Brings an actor to life that only holders of its reference reach. Such actors take places in turn.
    ///
    /// # Errors
    /// [`SpawnError`]; nothing is left of the actor then.
    pub async fn spawn_anonymous<A, S>(&self, factory: impl Factory<A, S>) -> Result<Spawned<A>, SpawnError>
    where
        A: Remote,
        S: 'static,
    {
        self.bring(None, SpawnPlace::Place(self.next_place()), None, factory).await
    }

    /// As the two above, as a child of another actor of this node.
    pub(crate) async fn bring_child<A, S>(
        &self,
        name: Option<String>,
        parent: u64,
        factory: impl Factory<A, S>,
    ) -> Result<Spawned<A>, SpawnError>
    where
        A: Remote,
        S: 'static,
    {
        if name.is_some() && self.role() == Role::Client {
            return Err(SpawnError::NamedOnClient);
        }
        self.bring(name, SpawnPlace::Place(self.next_place()), Some(parent), factory).await
    }

    /// Spawns an actor without a name, and does not wait for its start. Its mailbox takes messages at once.
    pub(crate) fn spawn_detached<A: Remote, S: 'static>(
        &self,
        parent: Option<u64>,
        factory: impl Factory<A, S>,
    ) -> Result<Scope, SpawnError> {
        let kind = self.kind::<A>()?;
        let scope = self.enter(None, &kind.offer, parent)?;
        let pending = PendingSpawn::new(scope.clone(), parent);
        let launch = move || {
            if let Err(panic) = pending.launch(kind, factory) {
                log_unawaited(type_name::<A>(), &panic);
            }
        };
        self.core.settings.env.spawner.start_at(self.next_place(), Box::new(launch));
        Ok(scope)
    }

    async fn bring<A, S>(
        &self,
        name: Option<String>,
        location: SpawnPlace,
        parent: Option<u64>,
        factory: impl Factory<A, S>,
    ) -> Result<Spawned<A>, SpawnError>
    where
        A: Remote,
        S: 'static,
    {
        let kind = self.kind::<A>()?;
        let scope = self.enter(name, &kind.offer, parent)?;
        let (born, birth) = oneshot::channel();
        // A child that fails in `started` escalates to its parent.
        let awaits_start = parent.is_none() && kind.offer.is_of_the_program;
        let pending = PendingSpawn::new(scope.clone(), parent);
        // In this order, so that nothing is left of the actor when whoever spawns hears that its place is gone.
        let start = (pending, born);
        location.start(
            &*self.core.settings.env.spawner,
            Box::new(move || {
                let (pending, born) = start;
                let launched = pending.launch(kind, factory);
                if awaits_start && launched.is_ok() {
                    // This task runs after the actor's first turn.
                    return drop(spawn_boxed(async move { drop(born.send(launched)) }));
                }
                match born.send(launched) {
                    // Whoever spawned has given up waiting; the actor lives all the same.
                    Ok(()) | Err(Ok(_)) => {}
                    Err(Err(panic)) => log_unawaited(type_name::<A>(), &panic),
                }
            }),
        );
        match birth.await {
            Ok(Ok(_)) if awaits_start && self.has_panicked(scope.mailbox.actor) => {
                Err(SpawnError::Panicked("in `started`, more often than its restarts allow".to_owned()))
            }
            Ok(Ok(born)) => Ok(Spawned { scope, born, address: OnceLock::new() }),
            Ok(Err(panic)) => Err(SpawnError::Panicked(panic)),
            Err(_) => Err(SpawnError::NoPlace),
        }
    }

    fn has_panicked(&self, actor: u64) -> bool {
        self.core.registry.find(actor).is_err()
            && end_here(&self.core, actor).now_or_never().is_some_and(|end| end.reason == Reason::Panicked)
    }

    /// Enters a new actor into the registry, and among the children of its parent.
    fn enter(
        &self,
        name: Option<String>,
        offer: &Arc<Offer>,
        parent: Option<u64>,
    ) -> Result<Scope, SpawnError> {
        let core = &self.core;
        let mailbox = core.registry.enter(name.as_deref(), offer);
        let mailbox = mailbox.ok_or_else(|| SpawnError::NameTaken(name.unwrap_or_default()))?;
        if let Some(parent) = parent
            && !core.registry.find(parent).is_ok_and(|parent| parent.signals.adopt(mailbox.actor))
        {
            core.terminate(mailbox.actor, Reason::Stopped);
            // A sender may have found its name meanwhile.
            core.close(&mailbox, []);
            return Err(SpawnError::NoParent);
        }
        Ok(Scope { system: self.clone(), mailbox })
    }

    /// What all actors of a type share: made with the first of them, whose interfaces are served from here on.
    pub(crate) fn kind<A: Remote>(&self) -> Result<Arc<ActorType<A>>, SpawnError> {
        let Core { catalogue, settings, .. } = &*self.core;
        if let Some(kind) = catalogue.kind::<A, ActorType<A>>() {
            return Ok(kind);
        }
        let served = A::serves();
        let interfaces = served.iter().map(|served| self.offer(served)).collect::<Result<_, _>>()?;
        let limits = MailboxLimits { messages: A::MAILBOX, bytes: settings.limits.feed_bytes_max };
        let tables = served.into_iter().map(|served| served.entries).collect();
        let offer = Offer { type_name: type_name::<A>(), ..Offer::new(interfaces, limits) };
        let kind = Arc::new(ActorType { offer: Arc::new(offer), tables });
        catalogue.keep_kind::<A>(kind.clone());
        Ok(kind)
    }

    /// Serves an interface from here on, and tells all peers at the first time and when its window has become smaller.
    fn offer<A: Remote>(&self, served: &Served<A>) -> Result<Offered, SpawnError> {
        let key = served.key;
        let serving = self.core.catalogue.serve(key, A::MAILBOX);
        let InterfaceSlot { number, window, announcement } =
            serving.map_err(|_| SpawnError::InterfaceConflict(key.name))?;
        if let Some(manifest) = announcement {
            let body = encode_body(&manifest);
            for session in self.core.links.all() {
                self.core.send(session, Lane::Control, Head::Announce, body.clone());
            }
        }
        let callers = self.core.settings.policy.of(key.name);
        let InterfaceKey { id: key, name, quarantine, .. } = key;
        let ids = [A::READING_MESSAGE_IDS, A::READING_METHOD_IDS, A::MUTATING_METHOD_IDS];
        let named_asks =
            served.entries.iter().map(|entry| entry.named_ask.with_declarations(ids, A::REMOVED)).collect();
        Ok(Offered { key, name, quarantine, number, clients: served.clients, window, callers, named_asks })
    }
}

/// An actor until it is born. Nothing is left of one that is not, whoever waits for it or does not.
pub(crate) struct PendingSpawn {
    /// Gone when it lives.
    source: Option<PumpSource>,
    parent: Option<u64>,
}

impl PendingSpawn {
    pub(crate) fn new(scope: Scope, parent: Option<u64>) -> Self {
        Self { source: Some(PumpSource::new(scope)), parent }
    }

    /// Makes the actor and lets it run; gives the text of the panic when its maker does.
    pub(crate) fn launch<A: Remote, S: 'static>(
        self,
        kind: Arc<ActorType<A>>,
        mut factory: impl Factory<A, S>,
    ) -> Result<WeakAddr<A>, String> {
        // Takes no memory of its own when the factory does not.
        self.start(kind, Box::new(move |scope: &Scope| factory.make(scope)))
    }

    fn start<A: Remote>(
        mut self,
        kind: Arc<ActorType<A>>,
        mut make: Maker<A>,
    ) -> Result<WeakAddr<A>, String> {
        let Some(source) = &self.source else { unreachable!("it is launched once") };
        let made = catch_unwind(AssertUnwindSafe(|| {
            (make(&source.scope), A::HAS_ASYNC_METHODS.then(|| Box::new(make(&source.scope))))
        }));
        let actor = made.map_err(|panic| text_of(&*panic))?;
        let Some(source) = self.source.take() else { unreachable!("it was there") };
        let (supervisor, address) = Supervisor::start(source, kind, actor, make, self.parent);
        actix_rt::spawn(supervisor);
        Ok(address)
    }
}

impl Drop for PendingSpawn {
    fn drop(&mut self) {
        let Some(source) = &self.source else { return };
        let (core, actor) = (source.core(), source.mailbox().actor);
        core.terminate(actor, Reason::Stopped);
        source.give_back();
        if let Some(Ok(parent)) = self.parent.map(|parent| core.registry.find(parent)) {
            parent.signals.release(actor);
        }
    }
}

/// Where an actor is to live.
#[derive(Clone, Copy, Debug)]
enum SpawnPlace {
    /// At this place.
    Place(usize),
    /// Beside the links if the program's code may run there, and otherwise at this place.
    ByLinks(usize),
}

impl SpawnPlace {
    fn start(self, spawner: &dyn Spawner, start: Start) {
        match self {
            Self::Place(place) => spawner.start_at(place, start),
            Self::ByLinks(place) if !spawner.runs_program_by_links() => spawner.start_at(place, start),
            Self::ByLinks(place) => {
                if let Err(start) = spawner.start_by_links(start) {
                    spawner.start_at(place, start);
                }
            }
        }
    }
}

fn text_of(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no text".to_owned())
}

fn log_unawaited(kind: &str, panic: &str) {
    tracing::error!(kind, panic, "making an actor panicked, and nobody waits for it");
}
