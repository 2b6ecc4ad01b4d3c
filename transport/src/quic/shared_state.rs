//! The state that all parts of one QUIC transport share. Its only logic ends a connection or a session, exactly once.

use std::sync::Arc;

use quinn::{Endpoint, ServerConfig, TransportConfig};

use super::goodbye::Goodbyes;
use super::handshake_limiter::HandshakeLimiter;
use super::link::QuicLink;
use super::link_table::Table;
use super::platform::environment::{ClientSettings, Tasks};
use super::platform::readiness::Readiness;
use super::tls::renewal::Renewal;
use crate::config::Config;
use crate::contract::{CloseReason, Link, Receiver, Refusal};
use crate::metrics::{Counters, add};
use crate::peer::PeerName;
use crate::resolver::Resolver;
use crate::send::held_lanes::HeldLanes;
use crate::session::{Session, Sessions, is_final};

pub(crate) struct QuicShared {
    pub(crate) config: Config,
    pub(crate) name: PeerName,
    pub(crate) seed: u64,
    pub(crate) receiver: Arc<dyn Receiver>,
    pub(crate) counters: Arc<Counters>,
    /// The connections.
    pub(crate) table: Arc<Table>,
    /// What they carry, or will.
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) tls: Arc<Renewal>,
    pub(crate) endpoint: Endpoint,
    /// Of the endpoint's socket, if another thread may be told of what arrives.
    pub(crate) readiness: Option<Arc<Readiness>>,
    /// For those whom we dial.
    pub(crate) connection: Arc<TransportConfig>,
    pub(crate) client: ClientSettings,
    /// For those who dial us; each handshake gets a copy with a verifier of its own.
    pub(crate) server: ServerConfig,
    /// Has a place for each stranger in the middle of its handshake.
    pub(crate) limiter: Arc<HandshakeLimiter>,
    pub(crate) goodbyes: Goodbyes,
    pub(crate) tasks: Tasks,
    pub(crate) held: Arc<HeldLanes>,
    /// Knows the addresses of names; `None` where there are none.
    pub(crate) resolver: Option<Arc<dyn Resolver>>,
}

impl QuicShared {
    /// Ends a connection: once. What it carried waits for another one, or ends with it. Only in a task of the links.
    pub(crate) fn end(&self, link: &Arc<QuicLink>, reason: CloseReason) {
        let Some(connection) = link.release() else { return };
        let stats = connection.stats();
        for (counter, count) in [
            (&self.counters.packets_lost, stats.path.lost_packets),
            (&self.counters.packets_sent, stats.path.sent_packets),
            (&self.counters.sends, stats.udp_tx.ios),
        ] {
            add(counter, usize::try_from(count).unwrap_or(usize::MAX));
        }
        self.goodbyes.say(connection, reason.clone());
        self.table.remove(link);
        link.ended();
        let number = link.params.number;
        let session = self.sessions.find(&link.params.peer.name);
        let Some(session) = session.filter(|session| session.connection_in_use() == Some(number)) else {
            return;
        };
        let carried = session.interrupt(number, &reason);
        if is_final(&reason) {
            self.finish(&session, reason);
        } else if carried {
            self.receiver.interrupted(&session.handle(), &reason);
        }
    }

    /// Ends a session: once, after everything else that the receiver hears of it. Only in a task of the links.
    pub(crate) fn finish(&self, session: &Arc<Session>, reason: CloseReason) {
        let connection = session.connection_in_use();
        if !session.finish() {
            return;
        }
        let carrier = self.table.present(session.name_of_peer());
        if let Some(link) = carrier.filter(|link| Some(link.params.number) == connection) {
            self.end(&link, reason.clone());
        }
        self.sessions.remove(session);
        add(&self.counters.links_closed, 1);
        session.give_back(&*self.receiver, &self.counters, &reason);
        self.receiver.disconnected(session.peer(), session.session(), reason);
    }

    /// Counts a refusal and tells the receiver.
    pub(crate) fn refused(&self, refusal: Refusal) {
        self.counters.refused(refusal.error.kind());
        self.receiver.refused(refusal);
    }
}
