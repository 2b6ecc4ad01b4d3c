//! The interfaces a node serves, each under a number that its manifests announce, and the shapes of those it calls.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use synod_wire::{Manifest, MessageShape, PROTOCOL, split_number};

use super::mailbox::window_accounts::INITIAL_MAX;
use crate::links::Quarantine;

/// Which interface, by our type of it.
#[derive(Clone, Copy)]
pub(crate) struct InterfaceKey {
    pub(crate) id: TypeId,
    pub(crate) name: &'static str,
    pub(crate) quarantine: Quarantine,
    pub(crate) messages: fn() -> Vec<MessageShape>,
}

/// Two interfaces that differ claim one name, or one claims a name that is a protocol's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NameConflict;

/// What a node serves and calls.
#[derive(Default)]
pub(crate) struct Catalogue {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    served: Vec<ServedInterface>,
    shapes: HashMap<TypeId, Arc<[MessageShape]>>,
    /// What is shared by all actors of a type, by that type.
    kinds: HashMap<TypeId, Arc<dyn Any + Send + Sync>>,
}

struct ServedInterface {
    key: TypeId,
    name: &'static str,
    window: Arc<AtomicU32>,
}

/// An interface that is served.
pub(crate) struct InterfaceSlot {
    pub(crate) number: u16,
    /// The window that its manifest announces, in messages.
    pub(crate) window: Arc<AtomicU32>,
    /// Its manifest, where peers do not know it as it is.
    pub(crate) announcement: Option<Manifest>,
}

impl Catalogue {
    /// Serves an interface from here on with actors before whom so many messages wait: as many as before the one with the fewest
    /// may be sent to any of them at first.
    pub(crate) fn serve(&self, key: InterfaceKey, mailbox: usize) -> Result<InterfaceSlot, NameConflict> {
        if key.name.starts_with(PROTOCOL) {
            return Err(NameConflict);
        }
        let shapes = self.shapes(key);
        let room = u32::try_from(mailbox).unwrap_or(u32::MAX).clamp(1, INITIAL_MAX);
        let mut state = self.state.lock();
        if let Some(position) = state.served.iter().position(|served| served.name == key.name) {
            let ServedInterface { key: known, window, .. } = &state.served[position];
            if *known != key.id {
                return Err(NameConflict);
            }
            let smaller = window.fetch_min(room, Ordering::Relaxed) > room;
            let announcement = smaller.then(|| state.manifest(position));
            return Ok(InterfaceSlot { number: position as u16, window: window.clone(), announcement });
        }
        let number = u16::try_from(state.served.len()).map_err(|_| NameConflict)?;
        let window = Arc::new(AtomicU32::new(room));
        state.served.push(ServedInterface { key: key.id, name: key.name, window: window.clone() });
        Ok(InterfaceSlot {
            number,
            window,
            announcement: Some(Manifest::of(key.name, number, &shapes, room)),
        })
    }

    /// The manifest of an interface; `None` when it is not served.
    pub(crate) fn manifest(&self, name: &str) -> Option<Manifest> {
        let state = self.state.lock();
        let position = state.served.iter().position(|served| served.name == name)?;
        Some(state.manifest(position))
    }

    /// The manifests of all interfaces served, by number.
    pub(crate) fn manifests(&self) -> Vec<Manifest> {
        let state = self.state.lock();
        (0..state.served.len()).map(|position| state.manifest(position)).collect()
    }

    /// The id of a message that this node serves, by the number under which its manifests announce it.
    pub(crate) fn message_id(&self, number: u32) -> Option<&'static str> {
        let (interface, message) = split_number(number);
        let state = self.state.lock();
        let served = state.served.get(usize::from(interface))?;
        Some(state.shapes.get(&served.key)?.get(usize::from(message))?.id)
    }

    /// The messages of an interface as this node knows them.
    pub(crate) fn shapes(&self, key: InterfaceKey) -> Arc<[MessageShape]> {
        if let Some(shapes) = self.state.lock().shapes.get(&key.id) {
            return shapes.clone();
        }
        let shapes: Arc<[MessageShape]> = (key.messages)().into();
        self.state.lock().shapes.insert(key.id, shapes.clone());
        shapes
    }

    /// What all actors of type `A` share, as it was kept.
    pub(crate) fn kind<A: 'static, K: Any + Send + Sync>(&self) -> Option<Arc<K>> {
        self.state.lock().kinds.get(&TypeId::of::<A>())?.clone().downcast().ok()
    }

    /// Keeps what all actors of type `A` share.
    pub(crate) fn keep_kind<A: 'static>(&self, kind: Arc<dyn Any + Send + Sync>) {
        self.state.lock().kinds.insert(TypeId::of::<A>(), kind);
    }
}

impl State {
    fn manifest(&self, position: usize) -> Manifest {
        let served = &self.served[position];
        let window = served.window.load(Ordering::Relaxed);
        Manifest::of(served.name, position as u16, &self.shapes[&served.key], window)
    }
}
