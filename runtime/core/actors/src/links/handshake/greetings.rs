//! The [`Admission`] of a node, shared by its links, its drivers and its cluster, and the members that it refused lately.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::{Peer, PeerName, Role};
use synod_wire::address::MachineId;
use synod_wire::{Form, decode, encode};
use tokio::sync::watch;

use super::admission::Admission;
use super::closure_epoch::ClosureEpoch;
use super::format_level::{FormatLevel, check_level};
use super::identity::GREETING_BYTES_MAX;

/// How long a refusal is reported. A node that runs dials again sooner.
const REFUSALS_LAST: Duration = Duration::from_secs(10);

/// Greets members and checks their greetings.
pub struct Greetings {
    admission: Mutex<Admission>,
    refused: Mutex<VecMap<PeerName, (Timestamp, String)>>,
    /// Told when the greeting changes, and when the node has to stop.
    changed: watch::Sender<()>,
    /// The machine of the first map.
    pub first_map: OnceLock<MachineId>,
    /// A copy of [`Admission::may_hold_back`], read for each message of a protocol.
    may_hold_back: AtomicBool,
    /// A copy of the format level.
    level: AtomicU8,
    /// Whether the cluster is closed for writes.
    is_closed: AtomicBool,
}

impl Greetings {
    pub(crate) fn new(admission: Admission) -> Self {
        Self {
            level: AtomicU8::new(admission.origin().level.0),
            is_closed: AtomicBool::new(admission.closure().is_closed()),
            admission: Mutex::new(admission),
            refused: Mutex::default(),
            changed: watch::Sender::default(),
            first_map: OnceLock::new(),
            may_hold_back: AtomicBool::new(false),
        }
    }

    /// Reads or changes the admission.
    pub fn with<T>(&self, work: impl FnOnce(&mut Admission) -> T) -> T {
        let mut admission = self.admission.lock();
        let state = |it: &Admission| (it.version(), it.eviction().is_some(), it.origin().level, it.closure());
        let before = state(&admission);
        let result = work(&mut admission);
        if state(&admission) != before {
            self.may_hold_back.store(admission.may_hold_back(), Ordering::Release);
            self.level.store(admission.origin().level.0, Ordering::Release);
            self.is_closed.store(admission.closure().is_closed(), Ordering::SeqCst);
            // Receivers read the admission while they hold the channel.
            drop(admission);
            self.changed.send_replace(());
        }
        result
    }

    pub fn level(&self) -> FormatLevel {
        FormatLevel(self.level.load(Ordering::Acquire))
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Tells the peers that this node has stored `closure`.
    pub fn confirm_closure(&self, closure: ClosureEpoch) {
        self.with(|admission| {
            admission.version += u64::from(admission.stored_closure != closure);
            admission.stored_closure = closure;
        });
    }

    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Whether [`Admission::holds_back`] has to be asked about the messages of this machine. A node without a vote stays empty for good, and
    /// its other replicas have to work.
    pub(crate) fn may_hold_back(&self, sender: NodeId, machine: MachineId) -> bool {
        self.may_hold_back.load(Ordering::Acquire)
            && (self.first_map.get() == Some(&machine) || !self.admission.lock().involves_outsider(sender))
    }

    /// This node's greeting, encoded.
    pub(crate) fn for_peer(&self, peer: &PeerName) -> Bytes {
        let mut bytes = BytesMut::new();
        let greeting = self.with(|admission| admission.greeting(peer));
        encode(&greeting, Form::Named, &mut bytes).expect("a greeting is numbers");
        bytes.freeze()
    }

    /// Checks an encoded greeting. Clients have none, and a member without one is too old.
    ///
    /// # Errors
    /// Why the two must not be linked.
    pub(crate) fn check(
        &self,
        now: Timestamp,
        peer: &Peer,
        at: Option<SocketAddr>,
        greeting: &[u8],
    ) -> Result<(), String> {
        if peer.role == Role::Client {
            return Ok(());
        }
        if greeting.is_empty() {
            return self.record(now, peer, check_level(&peer.name, 0, self.level()));
        }
        let unreadable = |error| format!("the greeting of {} cannot be read: {error}", peer.name);
        let greeting = decode(greeting, GREETING_BYTES_MAX).map_err(unreadable)?;
        self.record(now, peer, self.with(|admission| admission.check(peer, at, greeting)))
    }

    /// Checks the latest greeting of a linked peer again, because this node's own has changed.
    ///
    /// # Errors
    /// Why the link has to end.
    pub(crate) fn check_again(
        &self,
        now: Timestamp,
        peer: &Peer,
        at: Option<SocketAddr>,
    ) -> Result<(), String> {
        let checked = self.with(|admission| match admission.greeting_of(peer).cloned() {
            Some(greeting) => admission.check(peer, at, greeting),
            None => Ok(()),
        });
        self.record(now, peer, checked)
    }

    /// The members that were refused lately, each with the reason.
    pub fn refused(&self, now: Timestamp) -> Vec<(PeerName, String)> {
        let mut refused = self.refused.lock();
        refused.retain(|_, (when, _)| now.since(*when) < REFUSALS_LAST);
        refused.iter().map(|(peer, (_, reason))| (peer.clone(), reason.clone())).collect()
    }

    fn record(&self, now: Timestamp, peer: &Peer, checked: Result<(), String>) -> Result<(), String> {
        match &checked {
            Ok(()) => self.refused.lock().remove(&peer.name),
            Err(reason) => self.refused.lock().insert(peer.name.clone(), (now, reason.clone())),
        };
        checked
    }
}

impl Admission {
    pub fn closure(&self) -> ClosureEpoch {
        self.origin().identity.as_ref().map(|it| it.closure).unwrap_or_default()
    }
}
