//! Spawns many actors at once, in batches of a thousand for each thread.

use std::collections::VecDeque;
use std::mem;
use std::sync::{Arc, OnceLock};

use tokio::sync::oneshot;

use super::factory::{Factory, Scope};
use super::spawn::{PendingSpawn, SpawnError, Spawned};
use crate::actor::handling::actor_type::ActorType;
use crate::actor::interface::Remote;
use crate::actor::system::ActorSystem;

/// How many come to life before others on their thread have their turn.
const BATCH_SIZE: usize = 1024;

/// Batches for each place that are under way at once: one is done while the next is prepared.
const AHEAD: usize = 2;

/// The actors of one batch, and the text of the first panic when their makers do; nothing comes when their place is gone.
type SpawnedBatch<A> = (SpawnGuard<A>, Option<String>);

/// Actors that are alive, and are stopped unless whoever wanted them gets them all.
struct SpawnGuard<A: Remote>(Vec<Spawned<A>>);

impl<A: Remote> Drop for SpawnGuard<A> {
    fn drop(&mut self) {
        self.0.iter().for_each(Spawned::stop);
    }
}

impl ActorSystem {
    /// Brings an actor to life for each factory, in their order, as [`ActorSystem::spawn_anonymous`] does for one: a thousand with one batch to
    /// a thread, on which they then live, in a fraction of the time.
    ///
    /// # Errors
    /// [`SpawnError`] of the first that did not come to life; all others are stopped then, as they are when the caller gives up.
    pub async fn spawn_all<A, S, F>(
        &self,
        factories: impl IntoIterator<Item = F>,
    ) -> Result<Vec<Spawned<A>>, SpawnError>
    where
        A: Remote,
        S: 'static,
        F: Factory<A, S>,
    {
        let kind = self.kind::<A>()?;
        let mut factories = factories.into_iter().fuse();
        let mut guard = SpawnGuard(Vec::with_capacity(factories.size_hint().0));
        let (mut under_way, mut failed) = (VecDeque::new(), None);
        let most = AHEAD * self.env().spawner.places();
        loop {
            let some: Vec<F> = factories.by_ref().take(BATCH_SIZE).collect();
            let last = some.is_empty() || failed.is_some();
            if !last {
                under_way.push_back(self.send_batch(&kind, some));
            }
            while under_way.len() >= if last { 1 } else { most }
                && let Some(batch) = under_way.pop_front()
            {
                let fault = match batch.await {
                    Ok((mut born, panic)) => {
                        guard.0.append(&mut born.0);
                        panic.map(SpawnError::Panicked)
                    }
                    Err(_) => Some(SpawnError::NoPlace),
                };
                failed = failed.or(fault);
            }
            if last {
                break;
            }
        }
        // Else they are stopped with the guard.
        failed.map_or_else(|| Ok(mem::take(&mut guard.0)), Err)
    }

    fn send_batch<A: Remote, S: 'static, F: Factory<A, S>>(
        &self,
        kind: &Arc<ActorType<A>>,
        factories: Vec<F>,
    ) -> oneshot::Receiver<SpawnedBatch<A>> {
        let enter = |factory| {
            let mailbox = self.core.registry.enter(None, &kind.offer).expect("only a name can be taken");
            let scope = Scope { system: self.clone(), mailbox };
            (PendingSpawn::new(scope.clone(), None), scope, factory)
        };
        let unborn: Vec<_> = factories.into_iter().map(enter).collect();
        let (told, spawned) = oneshot::channel();
        // In this order, so that nothing is left of the actors when whoever spawns hears that their place is gone.
        let batch = (unborn, told, kind.clone());
        let start = move || {
            let (unborn, told, kind) = batch;
            let (mut guard, mut panicked) = (SpawnGuard(Vec::with_capacity(unborn.len())), None);
            for (pending, scope, factory) in unborn {
                match pending.launch(kind.clone(), factory) {
                    Ok(born) => guard.0.push(Spawned { scope, born, address: OnceLock::new() }),
                    Err(panic) => panicked = panicked.or(Some(panic)),
                }
            }
            // With nobody to take it the guard goes, for nobody would have a reference.
            drop(told.send((guard, panicked)));
        };
        self.env().spawner.start_at(self.next_place(), Box::new(start));
        spawned
    }
}
