//! The connections of one transport by name, and who is about to become one. Asks who is awaited, and calls nobody else.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::hello::Hello;
use super::link::QuicLink;
use crate::contract::{CloseReason, Link as _, TransportError};
use crate::duplicate_links::{Admission, admit};
use crate::peer::{Peer, PeerName, Role};
use crate::session::Sessions;

pub(crate) struct Table {
    state: Mutex<State>,
    /// This process's own.
    incarnation: AtomicU64,
    links_max: usize,
    sessions: Arc<Sessions>,
}

#[derive(Default)]
struct State {
    places: BTreeMap<PeerName, LinkSlot>,
    /// Of each name, the last link that ended.
    over: BTreeMap<PeerName, (u64, u64)>,
    created: u64,
}

enum LinkSlot {
    Link(Arc<QuicLink>),
    /// The arbiter has said yes and waits for the dialer to go.
    Reserved(Peer, u64),
}

/// A place kept for a newcomer; dropping it gives the place up.
pub(crate) struct Reservation {
    table: Arc<Table>,
    name: PeerName,
    ticket: u64,
    /// The link that has to end for the newcomer, and why.
    pub(crate) replaced: Option<(Arc<QuicLink>, CloseReason)>,
}

impl Table {
    pub(crate) fn new(incarnation: u64, links_max: usize, sessions: Arc<Sessions>) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            incarnation: AtomicU64::new(incarnation),
            links_max,
            sessions,
        })
    }

    /// The incarnation that handshakes say is this end's.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation.load(Ordering::Acquire)
    }

    /// Takes another incarnation. Links and handshakes of the one before are still there.
    pub(crate) fn renew(&self, incarnation: u64) {
        self.incarnation.store(incarnation, Ordering::Release);
    }

    /// A number that was not given before.
    pub(crate) fn params(&self) -> u64 {
        let mut state = self.state.lock();
        state.created += 1;
        state.created
    }

    /// The link to a name, unless it is closed.
    pub(crate) fn living(&self, name: &PeerName) -> Option<Arc<QuicLink>> {
        match self.state.lock().places.get(name) {
            Some(LinkSlot::Link(link)) if link.closed_by_us().is_none() => Some(link.clone()),
            Some(LinkSlot::Link(_) | LinkSlot::Reserved(..)) | None => None,
        }
    }

    /// The link to a name, closed or not.
    pub(crate) fn present(&self, name: &PeerName) -> Option<Arc<QuicLink>> {
        match self.state.lock().places.get(name) {
            Some(LinkSlot::Link(link)) => Some(link.clone()),
            Some(LinkSlot::Reserved(..)) | None => None,
        }
    }

    /// All links.
    pub(crate) fn links(&self) -> Vec<Arc<QuicLink>> {
        let state = self.state.lock();
        let link = |place: &LinkSlot| match place {
            LinkSlot::Link(link) => Some(link.clone()),
            LinkSlot::Reserved(..) => None,
        };
        state.places.values().filter_map(link).collect()
    }

    /// The last link with a name that ended here, for our hello.
    pub(crate) fn over(&self, name: &PeerName) -> (u64, u64) {
        self.state.lock().over.get(name).copied().unwrap_or_default()
    }

    /// What becomes of a newcomer.
    pub(crate) fn judge(&self, newcomer: &Peer, hello: &Hello) -> Admission {
        let state = self.state.lock();
        match state.places.get(&newcomer.name) {
            Some(LinkSlot::Link(link)) => {
                let (arbiter, id) = link.params.id;
                let peer_lost =
                    arbiter == self.incarnation() && hello.over.0 == arbiter && hello.over.1 >= id;
                admit(Some(&link.params.peer), newcomer, peer_lost || link.closed_by_us().is_some())
            }
            Some(LinkSlot::Reserved(peer, _)) => admit(Some(peer), newcomer, false),
            None => {
                // A peer whose connection is away keeps its name until it is given up; it has lost that connection as well.
                let awaited = self.sessions.living(&newcomer.name);
                let awaited = awaited.as_ref().map(|session| session.peer());
                // Members are as many as have certificates: clients must not keep them out, nor each other from their sessions.
                let is_new = newcomer.role == Role::Client && awaited != Some(newcomer);
                if is_new && state.places.len() >= self.links_max {
                    return Admission::Refuse(TransportError::Handshake(
                        "there are too many links".to_owned(),
                    ));
                }
                admit(awaited, newcomer, true)
            }
        }
    }

    /// Judges a newcomer and, unless it is refused, keeps the place for it. Gives the link that has to end for it, and why.
    pub(crate) fn reserve(
        self: &Arc<Self>,
        newcomer: &Peer,
        hello: &Hello,
    ) -> Result<Reservation, Admission> {
        let replaced = match self.judge(newcomer, hello) {
            admission @ (Admission::Duplicate | Admission::Refuse(_)) => return Err(admission),
            Admission::Open => None,
            Admission::Replace(reason) => Some(reason),
        };
        let ticket = self.params();
        let name = newcomer.name.clone();
        let place = LinkSlot::Reserved(newcomer.clone(), ticket);
        let old = match (self.state.lock().places.insert(name.clone(), place), replaced) {
            (Some(LinkSlot::Link(old)), Some(reason)) => Some((old, reason)),
            _ => None,
        };
        Ok(Reservation { table: self.clone(), name, ticket, replaced: old })
    }

    /// Whether a reservation still holds: a later incarnation may have taken it.
    pub(crate) fn holds(&self, reservation: &Reservation) -> bool {
        matches!(self.state.lock().places.get(&reservation.name), Some(LinkSlot::Reserved(_, ticket)) if *ticket == reservation.ticket)
    }

    /// Puts a link in its place; gives the one that was there, and why it has to end.
    pub(crate) fn insert(&self, link: &Arc<QuicLink>) -> Option<(Arc<QuicLink>, CloseReason)> {
        let name = link.params.peer.name.clone();
        match self.state.lock().places.insert(name, LinkSlot::Link(link.clone())) {
            Some(LinkSlot::Link(old)) => {
                let same = old.params.peer == link.params.peer;
                let reason = if same { CloseReason::Replaced } else { CloseReason::Restarted };
                Some((old, reason))
            }
            Some(LinkSlot::Reserved(..)) | None => None,
        }
    }

    /// Takes an ended link out, unless another has its place.
    pub(crate) fn remove(&self, link: &QuicLink) {
        let name = &link.params.peer.name;
        let mut state = self.state.lock();
        state.over.insert(name.clone(), link.params.id);
        if matches!(state.places.get(name), Some(LinkSlot::Link(found)) if found.params.number == link.params.number)
        {
            state.places.remove(name);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut state = self.table.state.lock();
        if matches!(state.places.get(&self.name), Some(LinkSlot::Reserved(_, ticket)) if *ticket == self.ticket)
        {
            state.places.remove(&self.name);
        }
    }
}
