//! [`LinkHolder`]: a peer for tests, which holds links open and handles nothing that arrives.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_protocols::vec_map::VecMap;
use synod_transport::{
    BulkReceiver, CloseReason, Frames, Lane, Link, Peer, PeerName, Receiver, Refusal, Undelivered,
};

use crate::links::handshake::admission::{Admission, Origin};
use crate::links::handshake::greetings::Greetings;

/// Keeps its links open, and drops all that arrives on them.
#[derive(Default)]
pub struct LinkHolder {
    links: Mutex<VecMap<PeerName, Arc<dyn Link>>>,
}

impl LinkHolder {
    /// The links that are there.
    #[must_use]
    pub fn links(&self) -> Vec<Arc<dyn Link>> {
        self.links.lock().values().cloned().collect()
    }
}

impl Receiver for LinkHolder {
    fn connected(&self, link: Arc<dyn Link>) {
        self.links.lock().insert(link.peer().name.clone(), link);
    }

    fn interrupted(&self, _: &Arc<dyn Link>, _: &CloseReason) {}

    fn resumed(&self, _: &Arc<dyn Link>) {}

    fn returned(&self, _: &Arc<dyn Link>, _: Frames, _: Undelivered, _: &CloseReason) {}

    fn disconnected(&self, peer: &Peer, session: u64, _: CloseReason) {
        let mut links = self.links.lock();
        if links.get(&peer.name).is_some_and(|link| link.session() == session) {
            links.remove(&peer.name);
        }
    }

    fn frames(&self, _: &Arc<dyn Link>, _: Lane, _: Frames) {}

    fn datagram(&self, _: &Arc<dyn Link>, _: Bytes) {}

    fn bulk(&self, _: &Arc<dyn Link>, _: Bytes, _: Box<dyn BulkReceiver>) -> Option<BoxFuture<'static, ()>> {
        None
    }

    fn refused(&self, _: Refusal) {}

    /// The greeting of a node that has entered no cluster. A member without one is refused.
    fn greeting(&self, peer: &PeerName) -> Vec<u8> {
        Greetings::new(Admission::new(peer.clone(), Origin::default())).for_peer(peer).to_vec()
    }
}
