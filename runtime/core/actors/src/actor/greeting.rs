//! Sends a changed greeting over the links that are up, and ends those to members of another cluster.

use std::sync::Arc;

use synod_transport::{CloseReason, Lane, Role};
use synod_wire::Head;
use synod_wire::address::ProtocolId;

use super::core::Core;
use crate::links::{GREETINGS, Session};

impl Core {
    pub fn greet_all(&self) {
        self.links.all().iter().for_each(|session| self.greet(session));
    }

    /// A node that has entered no cluster only checks the peer, because its hello has said everything.
    pub(crate) fn greet(&self, session: &Arc<Session>) {
        let (peer, at) = (session.peer(), session.link().remote_address());
        if peer.role == Role::Client || self.greetings.with(|it| it.greeting_of(peer).is_none()) {
            return;
        }
        match self.greetings.check_again(self.now(), peer, at) {
            Ok(()) if self.greetings.with(|it| it.version() == 0) => {}
            Ok(()) => {
                let head = Head::Protocol(ProtocolId::of(GREETINGS).0);
                self.send(session.clone(), Lane::Control, head, self.greetings.for_peer(&peer.name));
            }
            Err(reason) => session.link().close(CloseReason::Violation(reason)),
        }
    }

    /// A linked member's greeting has changed.
    pub(crate) fn receive_greeting(&self, session: &Session, greeting: &[u8]) {
        let at = session.link().remote_address();
        if let Err(reason) = self.greetings.check(self.now(), session.peer(), at, greeting) {
            session.link().close(CloseReason::Violation(reason));
        }
    }
}
