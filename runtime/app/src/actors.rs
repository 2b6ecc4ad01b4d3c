//! The calls of [`App`] that declare actors on every node: the program's own, Raft, Paxos, the failure detector and caches.

use std::sync::{Arc, OnceLock};

use synod::actor::{Factory, Remote, Scope};
use synod::prelude::{Handler, Recipient};
use synod::services::StateMachine;
use synod::services::caches::CacheOptions;
use synod::services::members::TrustChange;

use crate::app::App;

impl App {
    /// Runs an actor under this name on every node, as [`Node::spawn`](synod::Node::spawn) does. Without its own `Restarts`, panics only pause it.
    pub fn actor<A: Remote, S: 'static>(self, name: &'static str, factory: impl Factory<A, S>) -> Self {
        self.step(format!("start the actor {name}"), async move |node| {
            node.system().spawn_permanent(name, factory).await?;
            Ok(())
        })
    }

    /// Replicates a state with Raft on the voters of the cluster. [`Node::state_machine`](synod::Node::state_machine) gives its handle.
    ///
    /// The cluster stores the first `initial`, up to 256 KiB, and then ignores later ones. It also stores the types, with which
    /// `check`, [`assert_schema`](App::assert_schema) and each start compare a program.
    pub fn state_machine<S: StateMachine + Sync>(mut self, name: &'static str, initial: S) -> Self {
        self.program.machines.add_with_initial(name, &initial);
        let action = format!("start the state machine {name}");
        self.step(action, async move |node| Ok(node.host_state_machine(name, initial)?))
    }

    /// Keeps registers with Paxos on the voters of the cluster. [`Node::registers_of`](synod::Node::registers_of) gives their handle.
    pub fn registers(self, name: &'static str) -> Self {
        self.step(format!("open the registers {name}"), async move |node| {
            Ok(node.declare_registers(name).await?)
        })
    }

    /// Runs an actor as [`actor`](App::actor) does, and subscribes it to the node's [failure detector](synod::Node::failure_detector).
    ///
    /// Each instance that the factory makes gets `Trust` for all trusted members.
    pub fn failure_detector<A: Remote + Handler<TrustChange>, S: 'static>(
        self,
        name: &'static str,
        mut factory: impl Factory<A, S>,
    ) -> Self {
        self.step(format!("start the actor {name}"), async move |node| {
            let (detector, actor) = (node.failure_detector()?, Arc::<OnceLock<Recipient<_>>>::default());
            let slot = actor.clone();
            let subscribe = move || {
                if let Some(actor) = actor.get() {
                    detector.subscribe(actor.clone());
                }
            };
            let subscribe_again = subscribe.clone();
            let make = move |scope: &Scope| {
                let actor = factory.make(scope);
                subscribe_again();
                actor
            };
            let spawned = node.system().spawn_permanent(name, make).await?;
            slot.get_or_init(|| spawned.address().clone().recipient());
            subscribe();
            Ok(())
        })
    }

    /// Lets every node own a share of a cluster cache. [`Node::cache`](synod::Node::cache) with the same name and options gives its handle.
    pub fn cache(self, name: &'static str, options: CacheOptions) -> Self {
        self.step(format!("open the cache {name}"), async move |node| {
            node.byte_cache(name, options)?;
            Ok(())
        })
    }
}
