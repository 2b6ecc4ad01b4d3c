//! Keeps the names of a node's actors in the cluster's first map while the actors live.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_actors::actor::{ActorRef, CallRules, Interface};
use synod_wire::address::stable_hash;
use tokio::sync::oneshot;

use crate::locks::{Claim, Leaseholder};
use crate::names::error::NameError;
use crate::names::row::{NameLocation, note};
use crate::names::shared_followers::SharedFollowers;
use crate::node::{Node, Service};

/// The names of this node's actors by their local keys. Dropping a sender deletes the row.
#[derive(Default)]
struct Bindings(Mutex<BTreeMap<String, oneshot::Sender<()>>>);

impl Service for Bindings {}

impl Bindings {
    fn has(&self, key: &str) -> bool {
        self.0.lock().get(key).is_some_and(|keeps| !keeps.is_closed())
    }

    fn insert(&self, key: String, keeps: oneshot::Sender<()>) {
        let mut bindings = self.0.lock();
        // Now and then, so that names of actors that have ended do not add up.
        if bindings.len().is_power_of_two() {
            bindings.retain(|_, keeps| !keeps.is_closed());
        }
        bindings.insert(key, keeps);
    }
}

impl Node {
    /// Names an actor of this node in the whole cluster. [`ActorNames`](crate::names::ActorNames) finds it from any node.
    ///
    /// The actor has the name until it ends, or until [`Node::unregister`]. A node that was cut off for longer than its lease names its actors again
    /// when it is back. If another actor has the name by then, it waits until the name is free.
    ///
    /// # Errors
    /// [`NameError::Taken`] when another actor has the name.
    pub async fn register<I: Interface>(&self, name: &str, actor: &ActorRef<I>) -> Result<(), NameError> {
        let place = NameLocation::Actor(name.to_owned());
        if self.bind_name(&place, actor).await? {
            return Ok(());
        }
        let present = place.read::<I>(self.system(), self.cluster()?.map()).await?;
        if present.contains(actor) { Ok(()) } else { Err(NameError::Taken(name.to_owned())) }
    }

    /// Takes the name from the actor of this node that has it. Says whether there was one.
    pub fn unregister(&self, name: &str) -> bool {
        self.unbind_name(&NameLocation::Actor(name.to_owned()).prefix())
    }

    /// Adds an actor of this node to a group, until it ends or [`Node::leave_group`]. It may be in it already.
    ///
    /// # Errors
    /// [`NameError`].
    pub async fn join_group<I: Interface>(&self, group: &str, actor: &ActorRef<I>) -> Result<(), NameError> {
        self.bind_name(&NameLocation::Group(group.to_owned()), actor).await.map(drop)
    }

    /// Takes an actor of this node out of a group. Says whether it was in it.
    pub fn leave_group<I: Interface>(&self, group: &str, actor: &ActorRef<I>) -> bool {
        self.unbind_name(&NameLocation::Group(group.to_owned()).local_key(actor))
    }

    /// Writes an actor's row and keeps it. Says whether there was none.
    async fn bind_name<I: Interface>(
        &self,
        place: &NameLocation,
        actor: &ActorRef<I>,
    ) -> Result<bool, NameError> {
        let system = self.system();
        if (actor.node(), actor.incarnation()) != (system.name(), system.incarnation()) {
            return Err(NameError::Elsewhere);
        }
        let (bindings, local) = (self.bindings(), place.local_key(actor));
        if bindings.has(&local) {
            return Ok(false);
        }
        let row = BindingRow { holder: Leaseholder::of(self)?, key: place.key(actor), note: note(actor) };
        let incarnation = system.incarnation();
        let Some(claim) = row.holder.claim(&row.key, &row.note).await? else { return Ok(false) };
        SharedFollowers::of(self).note_binding();
        let (keeps, unbound) = oneshot::channel();
        bindings.insert(local, keeps);
        let (ending, actor) = (system.clone(), system.bind(actor));
        // Names and the hosts of transient entities stay, so that no successor starts before the actor has saved.
        let leaves_early = matches!(place, NameLocation::Group(group) if !group.starts_with("synod."));
        let ended = async move {
            tokio::select! {
                _terminated = ending.watch(&actor) => {}
                _dropped = unbound => {}
                _ = ending.core.shutdown.closed.wait(), if leaves_early => {}
            }
        };
        let place = stable_hash(row.key.as_bytes()) as usize;
        system.core.run(place, row.keep(claim, incarnation, ended));
        Ok(true)
    }

    fn unbind_name(&self, key: &str) -> bool {
        CallRules::begin_write().is_ok()
            && self.bindings().0.lock().remove(key).is_some_and(|keeps| !keeps.is_closed())
    }

    fn bindings(&self) -> Arc<Bindings> {
        self.service().unwrap_or_else(|| {
            self.add_service(Arc::new(Bindings::default()));
            // Another thread may have added one at the same moment: the first counts.
            self.service().expect("it was just added")
        })
    }
}

/// The row of an actor of this node.
struct BindingRow {
    holder: Arc<Leaseholder>,
    key: String,
    note: String,
}

impl BindingRow {
    /// Owns the row until the actor has ended. Writes it again when the lease was lost, and when the process has taken a later incarnation than the
    /// one that the row names.
    async fn keep(self, mut claim: Claim, mut incarnation: u64, ended: impl Future<Output = ()>) {
        let Self { holder, key, note } = self;
        let core = holder.system.core.clone();
        tokio::pin!(ended);
        loop {
            tokio::select! {
                biased;
                () = &mut ended => return claim.release().await,
                () = claim.ownership().lost() => {}
                () = core.present.until_after(incarnation) => claim.release().await,
            }
            // Before the row is written: a change in between is noticed.
            incarnation = core.incarnation();
            claim = tokio::select! {
                biased;
                () = &mut ended => return,
                claim = holder.claim_when_free(&key, &note) => match claim {
                    Ok(claim) => claim,
                    // The node is shutting down.
                    Err(_) => return,
                },
            };
        }
    }
}
