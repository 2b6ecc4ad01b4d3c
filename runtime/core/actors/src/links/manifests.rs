//! The manifests that one peer has announced: the interfaces of its actors, and the shapes of its protocols.

use std::any::TypeId;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use synod_wire::address::ProtocolId;
use synod_wire::{Agreed, Form, Manifest, MessageShape, Shape, message_number, split_number};

/// How many interfaces one peer may announce.
const MANIFESTS_MAX: usize = 4096;
/// How many bytes those of actors may take together.
const MANIFESTS_BYTES: usize = 4 << 20;

/// An interface that we know, as one peer serves it.
pub(crate) struct Agreement {
    /// For each message how to send it.
    pub(crate) messages: Vec<Option<Agreed>>,
    /// How many may be sent to one actor at first; `None` where there is no limit.
    pub(crate) window: Option<u32>,
}

/// All that a peer has announced.
#[derive(Default)]
pub(crate) struct Manifests(Mutex<PeerManifests>);

#[derive(Default)]
struct PeerManifests {
    manifests: BTreeMap<String, Manifest>,
    /// What they take, about.
    bytes: usize,
    protocols: BTreeMap<ProtocolId, Shape>,
    /// By our type of the interface: two types may claim one name in different versions.
    agreed: HashMap<TypeId, Arc<Agreement>>,
}

impl Manifests {
    /// Keeps what the peer says of an interface; `false` when it has said too much.
    pub(crate) fn learn(&self, manifest: Manifest) -> bool {
        let mut known = self.0.lock();
        if let Some((name, shape)) = manifest.protocol() {
            let protocol = ProtocolId::of(name);
            let room = known.protocols.len() < MANIFESTS_MAX || known.protocols.contains_key(&protocol);
            if room {
                known.protocols.insert(protocol, shape);
            }
            return room;
        }
        let before = known.manifests.get(&manifest.interface).map(Manifest::bytes);
        let bytes = known.bytes - before.unwrap_or(0) + manifest.bytes();
        if bytes > MANIFESTS_BYTES || (known.manifests.len() >= MANIFESTS_MAX && before.is_none()) {
            return false;
        }
        known.bytes = bytes;
        known.agreed.clear();
        known.manifests.insert(manifest.interface.clone(), manifest);
        true
    }

    /// Whether the peer has announced a protocol. Its end of the link is up then, so it takes datagrams.
    pub(crate) fn takes_datagrams(&self) -> bool {
        !self.0.lock().protocols.is_empty()
    }

    /// In which form the peer reads the messages of a protocol that this node speaks as `ours`.
    pub(crate) fn form(&self, protocol: ProtocolId, ours: Shape) -> Form {
        let theirs = self.0.lock().protocols.get(&protocol).copied();
        if ours.compact && theirs == Some(ours) { Form::Compact } else { Form::Named }
    }

    /// How to send the messages of an interface to this peer; `None` while the peer has not described it.
    pub(crate) fn agreement(
        &self,
        key: TypeId,
        interface: &str,
        ours: impl FnOnce() -> Arc<[MessageShape]>,
    ) -> Option<Arc<Agreement>> {
        let mut known = self.0.lock();
        if let Some(agreed) = known.agreed.get(&key) {
            return Some(agreed.clone());
        }
        let manifest = known.manifests.get(interface)?;
        let agreed = Arc::new(Agreement { messages: manifest.agree(&ours()), window: manifest.window });
        known.agreed.insert(key, agreed.clone());
        Some(agreed)
    }

    /// How to send a message as a named map, and the window of its interface. `None` if the peer has not announced it.
    pub(crate) fn by_name(&self, interface: &str, message: &str) -> Option<(Agreed, Option<u32>)> {
        let known = self.0.lock();
        let manifest = known.manifests.get(interface)?;
        let position = u16::try_from(manifest.messages.iter().position(|it| it.id == message)?).ok()?;
        Some((
            Agreed { number: message_number(manifest.number, position), form: Form::Named },
            manifest.window,
        ))
    }

    /// The id of the message with this number, as the peer announced it.
    pub(crate) fn message_id(&self, number: u32) -> Option<String> {
        let (interface, message) = split_number(number);
        let known = self.0.lock();
        let manifest = known.manifests.values().find(|manifest| manifest.number == interface)?;
        Some(manifest.messages.get(usize::from(message))?.id.clone())
    }
}
