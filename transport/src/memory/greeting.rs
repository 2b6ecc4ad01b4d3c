//! The exchange of greetings between two processes in memory, in place of the hellos of QUIC.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::contract::{Receiver, TransportError};
use crate::peer::Peer;

/// One end of a dial.
pub(super) struct Greeter {
    pub(super) peer: Peer,
    pub(super) address: SocketAddr,
    pub(super) receiver: Arc<dyn Receiver>,
}

type Checked = Result<(), TransportError>;

/// Lets each end check the other's greeting. Both greetings are taken before either is checked.
pub(super) fn exchange(dialer: &Greeter, target: &Greeter) -> (Checked, Checked) {
    let of_dialer = dialer.receiver.greeting(&target.peer.name);
    let of_target = target.receiver.greeting(&dialer.peer.name);
    (dialer.check(target, &of_target), target.check(dialer, &of_dialer))
}

impl Greeter {
    fn check(&self, other: &Self, greeting: &[u8]) -> Checked {
        self.receiver
            .check_greeting(&other.peer, other.address, greeting)
            .map_err(TransportError::RefusedByPeer)
    }
}
