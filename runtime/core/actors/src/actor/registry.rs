//! The actors of one node by slot and by name, and who wants to know of their end.
//!
//! Holds mailboxes, not actors: an actor lives on its own thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use synod_wire::error::Cause;
use tokio::sync::oneshot;

use super::mailbox::queue::Mailbox;
use super::offer::Offer;
use super::terminated::{Reason, Terminated};
use crate::links::Session;

/// The actors of a node.
#[derive(Default)]
pub struct Registry {
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    slots: Vec<ActorSlot>,
    free: Vec<u32>,
    names: BTreeMap<Arc<str>, u32>,
}

struct ActorSlot {
    /// Of the present occupant, or of the next one.
    generation: u32,
    /// How the occupant before that ended.
    last: Reason,
    occupant: Option<Occupant>,
}

struct Occupant {
    mailbox: Arc<Mailbox>,
    /// Not there for an actor without a name that nobody has watched.
    known: Option<Box<NameAndWatchers>>,
}

/// By what name others know an actor, and who wants to know of its end.
#[derive(Default)]
struct NameAndWatchers {
    name: Option<Arc<str>>,
    /// Whether the program gave the name, so that a failure is a problem of the node.
    is_declared: bool,
    watchers: Vec<ActorWatcher>,
}

/// Who wants to know of an actor's end.
pub enum ActorWatcher {
    Local(oneshot::Sender<Terminated>),
    Remote(Arc<Session>, u64),
}

impl ActorWatcher {
    fn has_abandoned_asks(&self) -> bool {
        match self {
            Self::Local(sender) => sender.is_closed(),
            Self::Remote(..) => false,
        }
    }
}

impl Registry {
    /// Gives an actor its slot; `None` when the name is taken.
    pub(crate) fn enter(&self, name: Option<&str>, offer: &Arc<Offer>) -> Option<Arc<Mailbox>> {
        let name: Option<Arc<str>> = name.map(Into::into);
        let mut state = self.state.write();
        if name.as_ref().is_some_and(|name| state.names.contains_key(name)) {
            return None;
        }
        let number = state.free.pop().unwrap_or(state.slots.len() as u32);
        if number as usize == state.slots.len() {
            state.slots.push(ActorSlot { generation: 1, last: Reason::Gone, occupant: None });
        }
        let slot = &mut state.slots[number as usize];
        let actor = u64::from(number) << 32 | u64::from(slot.generation);
        let mailbox = Arc::new(Mailbox::new(actor, offer.clone()));
        let known =
            name.clone().map(|name| Box::new(NameAndWatchers { name: Some(name), ..Default::default() }));
        slot.occupant = Some(Occupant { mailbox: mailbox.clone(), known });
        if let Some(name) = name {
            state.names.insert(name, number);
        }
        Some(mailbox)
    }

    /// Takes an actor out, which ended for this reason; gives who wants to know.
    pub(crate) fn leave(&self, actor: u64, reason: Reason) -> Vec<ActorWatcher> {
        let mut state = self.state.write();
        let (number, generation) = split(actor);
        let Some(slot) = state.slots.get_mut(number as usize) else { return Vec::new() };
        if slot.generation != generation {
            return Vec::new();
        }
        let Some(occupant) = slot.occupant.take() else { return Vec::new() };
        slot.last = reason;
        if let Some(next) = slot.generation.checked_add(1) {
            slot.generation = next;
            state.free.push(number);
        }
        let known = occupant.known.map(|known| *known).unwrap_or_default();
        if let Some(name) = known.name {
            state.names.remove(&name);
        }
        known.watchers
    }

    /// The mailbox of an actor.
    pub fn find(&self, actor: u64) -> Result<Arc<Mailbox>, Cause> {
        let state = self.state.read();
        let (number, generation) = split(actor);
        let slot = state.slots.get(number as usize).ok_or(Cause::NoSuchActor)?;
        match &slot.occupant {
            Some(occupant) if slot.generation == generation => Ok(occupant.mailbox.clone()),
            _ if generation != 0 && generation < slot.generation => Err(Cause::Stopped),
            _ => Err(Cause::NoSuchActor),
        }
    }

    /// The mailbox of the actor with this name.
    pub(crate) fn named(&self, name: &str) -> Option<Arc<Mailbox>> {
        let state = self.state.read();
        let number = *state.names.get(name)?;
        Some(state.slots[number as usize].occupant.as_ref()?.mailbox.clone())
    }

    /// The name of a living actor.
    pub(crate) fn name_of(&self, actor: u64) -> Option<Arc<str>> {
        let slot = &self.state.read().slots[split(actor).0 as usize];
        slot.occupant.as_ref()?.known.as_ref()?.name.clone()
    }

    /// Marks a living actor as one that the program has named.
    pub(crate) fn declare(&self, actor: u64) {
        let slot = &mut self.state.write().slots[split(actor).0 as usize];
        if let Some(known) = slot.occupant.as_mut().and_then(|it| it.known.as_mut()) {
            known.is_declared = true;
        }
    }

    /// The name of a living actor with that mark.
    pub(crate) fn declared_name(&self, actor: u64) -> Option<Arc<str>> {
        let slot = &self.state.read().slots[split(actor).0 as usize];
        slot.occupant.as_ref()?.known.as_ref().filter(|it| it.is_declared)?.name.clone()
    }

    /// Keeps a watcher; gives it back with the reason when there is nothing to wait for, or the actor has `limit` of them.
    pub fn watch(
        &self,
        actor: u64,
        watcher: ActorWatcher,
        limit: usize,
    ) -> Result<(), (ActorWatcher, Reason)> {
        let mut state = self.state.write();
        let (number, generation) = split(actor);
        let Some(slot) = state.slots.get_mut(number as usize) else {
            return Err((watcher, Reason::NoSuchActor));
        };
        match &mut slot.occupant {
            Some(occupant) if slot.generation == generation => {
                let NameAndWatchers { watchers, .. } = &mut **occupant.known.get_or_insert_default();
                // Now and then, so that watches that nobody awaits any longer do not add up.
                if watchers.len().is_power_of_two() || watchers.len() >= limit {
                    watchers.retain(|watcher| !watcher.has_abandoned_asks());
                }
                if watchers.len() >= limit {
                    return Err((watcher, Reason::Denied));
                }
                watchers.push(watcher);
                Ok(())
            }
            _ if generation != 0 && generation < slot.generation => {
                let known = generation + 1 == slot.generation;
                Err((watcher, if known { slot.last } else { Reason::Gone }))
            }
            _ => Err((watcher, Reason::NoSuchActor)),
        }
    }

    /// Drops one watch of a peer.
    pub(crate) fn unwatch_one(&self, actor: u64, session: &Arc<Session>, correlation: u64) {
        let mut state = self.state.write();
        let (number, generation) = split(actor);
        let Some(slot) = state.slots.get_mut(number as usize) else { return };
        let occupant = slot.occupant.as_mut().filter(|_| slot.generation == generation);
        if let Some(NameAndWatchers { watchers, .. }) =
            occupant.and_then(|occupant| occupant.known.as_deref_mut())
        {
            let before = watchers.len();
            watchers.retain(|watcher| match watcher {
                ActorWatcher::Remote(known, id) => !(Arc::ptr_eq(known, session) && *id == correlation),
                ActorWatcher::Local(_) => true,
            });
            session.shares.watches.give(before - watchers.len());
        }
    }

    /// Drops the watchers for which `unwanted` holds. Takes time in all actors: for links that end.
    pub(crate) fn unwatch(&self, unwanted: impl Fn(&ActorWatcher) -> bool) {
        let mut state = self.state.write();
        let occupants = state.slots.iter_mut().filter_map(|slot| slot.occupant.as_mut());
        for known in occupants.filter_map(|occupant| occupant.known.as_mut()) {
            known.watchers.retain(|watcher| !unwanted(watcher));
        }
    }

    /// All actors with their names. It locks for a few slots at a time, so that no message waits for the whole walk.
    pub fn occupants(&self) -> impl Iterator<Item = (Option<Arc<str>>, Arc<Mailbox>)> {
        const STEP: usize = 256;
        let count = self.state.read().slots.len();
        (0..count).step_by(STEP).flat_map(move |first| {
            let state = self.state.read();
            let occupants = state.slots[first..].iter().take(STEP).filter_map(|slot| slot.occupant.as_ref());
            let name = |it: &Occupant| it.known.as_ref().and_then(|known| known.name.clone());
            occupants.map(|it| (name(it), it.mailbox.clone())).collect::<Vec<_>>()
        })
    }

    /// All mailboxes, by slot.
    pub(crate) fn mailboxes(&self) -> Vec<Arc<Mailbox>> {
        let state = self.state.read();
        state.slots.iter().filter_map(|slot| Some(slot.occupant.as_ref()?.mailbox.clone())).collect()
    }
}

const fn split(actor: u64) -> (u32, u32) {
    ((actor >> 32) as u32, actor as u32)
}

#[cfg(test)]
mod tests {
    use super::super::offer::MailboxLimits;
    use super::*;

    fn offer() -> Arc<Offer> {
        let limits = MailboxLimits { messages: 1, bytes: 1 };
        Arc::new(Offer::new(Vec::new(), limits))
    }

    #[test]
    fn a_slot_is_used_again_under_another_generation() {
        let registry = Registry::default();
        let first = registry.enter(Some("a"), &offer()).unwrap().actor;
        assert!(registry.enter(Some("a"), &offer()).is_none());
        registry.leave(first, Reason::Stopped);
        assert_eq!(registry.find(first).err(), Some(Cause::Stopped));
        let second = registry.enter(Some("a"), &offer()).unwrap().actor;
        assert_eq!(second >> 32, first >> 32);
        assert_ne!(second, first);
        assert_eq!(registry.find(first).err(), Some(Cause::Stopped));
        assert_eq!(registry.find(second).unwrap().actor, second);
        assert!(registry.leave(first, Reason::Stopped).is_empty(), "the dead cannot evict the living");
        assert_eq!(registry.named("a").unwrap().actor, second);
        for unknown in [second + 1, 9 << 32 | 1, 0] {
            assert_eq!(registry.find(unknown).err(), Some(Cause::NoSuchActor));
        }
    }

    #[test]
    fn watching_the_dead_and_the_unknown_is_refused_with_the_reason() {
        let registry = Registry::default();
        let actor = registry.enter(None, &offer()).unwrap().actor;
        let watch = |actor| {
            registry.watch(actor, ActorWatcher::Local(oneshot::channel().0), 1).map_err(|(_, why)| why)
        };
        assert_eq!(watch(actor), Ok(()));
        assert_eq!(registry.leave(actor, Reason::Panicked).len(), 1);
        assert_eq!(watch(actor), Err(Reason::Panicked));
        let next = registry.enter(None, &offer()).unwrap().actor;
        assert_eq!(watch(actor), Err(Reason::Panicked), "while its successor in the slot lives");
        registry.leave(next, Reason::Stopped);
        assert_eq!([watch(actor), watch(next)], [Err(Reason::Gone), Err(Reason::Stopped)]);
        assert_eq!(watch(77 << 32 | 1), Err(Reason::NoSuchActor));
    }

    #[test]
    fn watches_that_nobody_awaits_do_not_add_up() {
        const LIMIT: usize = 1 << 10;
        let registry = Registry::default();
        let actor = registry.enter(None, &offer()).unwrap().actor;
        let (kept, _awaited) = oneshot::channel();
        assert!(registry.watch(actor, ActorWatcher::Local(kept), LIMIT).is_ok());
        for _ in 0..2 * LIMIT {
            assert!(registry.watch(actor, ActorWatcher::Local(oneshot::channel().0), LIMIT).is_ok());
        }
        let watchers = registry.leave(actor, Reason::Stopped);
        assert!(watchers.len() < 10, "{}", watchers.len());
        assert!(matches!(&watchers[0], ActorWatcher::Local(sender) if !sender.is_closed()));
    }
}
