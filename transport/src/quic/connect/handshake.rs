//! From an authenticated QUIC connection to a link: the exchange of hellos and the arbiter's decision.

use std::net::SocketAddr;
use std::sync::Arc;

use quinn::{Connection, ReadExactError, RecvStream, SendStream, WriteError};
use tokio::time::timeout;

use crate::contract::TransportError;
use crate::duplicate_links::Admission;
use crate::identity::Subject;
use crate::lane::Lane;
use crate::peer::{Peer, PeerName};
use crate::quic::close_codes::{Close, handshake_error};
use crate::quic::hello::{Hello, HelloError, VERSION, read_link_id};
use crate::quic::link::{LinkParams, QuicLink};
use crate::quic::link_table::Reservation;
use crate::quic::shared_state::QuicShared;
use crate::quic::tls::renewal::certificates_of;
use crate::quic::tls::verify::subject_of;

/// What became of a connection.
pub(crate) enum Outcome {
    /// A link, with the two streams of its control lane.
    Open(Arc<QuicLink>, SendStream, RecvStream),
    /// There is a link to this peer already.
    Duplicate(PeerName),
}

/// The handshake's view of one connection.
struct Exchange<'a> {
    shared: &'a Arc<QuicShared>,
    connection: &'a Connection,
    subject: Subject,
    /// This end's own when the handshake began.
    incarnation: u64,
    /// This end's greeting when the handshake began, so that both ends check the same two.
    greeting: Vec<u8>,
    /// Whether it has come to an end; one that is dropped before has taken too long.
    concluded: bool,
}

/// Makes a link of a connection that we dialled.
pub(crate) async fn dialled(
    shared: &Arc<QuicShared>,
    connection: &Connection,
) -> Result<Outcome, TransportError> {
    let exchange = Exchange::begin(shared, connection)?;
    let name = exchange.subject.name.clone();
    let result = exchange.dial().await;
    exchange.conclude(result).map(|outcome| outcome.unwrap_or(Outcome::Duplicate(name)))
}

/// Makes a link of a connection that a peer dialled.
pub(crate) async fn accepted(
    shared: &Arc<QuicShared>,
    connection: &Connection,
) -> Result<Outcome, TransportError> {
    let exchange = Exchange::begin(shared, connection)?;
    let name = exchange.subject.name.clone();
    let result = exchange.accept().await;
    exchange.conclude(result).map(|outcome| outcome.unwrap_or(Outcome::Duplicate(name)))
}

/// Why there is no link.
enum HandshakeFailure {
    /// There is one already, or will be; nobody is to blame.
    Duplicate,
    /// We refuse the peer.
    Refuse(TransportError),
    /// The connection ended; it says why.
    Gone,
}

impl<'a> Exchange<'a> {
    fn begin(shared: &'a Arc<QuicShared>, connection: &'a Connection) -> Result<Self, TransportError> {
        let chain = certificates_of(connection).unwrap_or_default();
        let certificate = chain.first().ok_or(TransportError::NoCertificate)?;
        let (subject, incarnation) = (subject_of(certificate)?, shared.table.incarnation());
        let greeting = shared.receiver.greeting(&subject.name);
        Ok(Self { shared, connection, subject, incarnation, greeting, concluded: false })
    }

    async fn dial(&self) -> Result<Outcome, HandshakeFailure> {
        let mut send = self.connection.open_uni().await.map_err(|_| HandshakeFailure::Gone)?;
        self.say_hello(&mut send, None).await?;
        let (mut recv, hello, greeting) = self.hear_hello().await?;
        let peer = self.peer(&hello);
        if peer.name == self.shared.name {
            return Err(HandshakeFailure::Refuse(self.namesake(&peer)));
        }
        self.check_greeting(&peer, &greeting)?;
        let number = self.shared.table.params();
        if self.is_arbiter() {
            let reservation = self.reserve(&peer, &hello)?;
            send.write_all(&number.to_le_bytes()).await?;
            if !self.shared.table.holds(&reservation) {
                return Err(HandshakeFailure::Duplicate);
            }
            let link = self.link(peer, &hello, number, (self.incarnation, number))?;
            return Ok(Outcome::Open(link, send, recv));
        }
        self.check(&peer, &hello)?;
        let id = (peer.incarnation, read_link_id(&mut recv).await?);
        send.write_all(&id.1.to_le_bytes()).await?;
        self.check(&peer, &hello)?;
        Ok(Outcome::Open(self.link(peer, &hello, number, id)?, send, recv))
    }

    async fn accept(&self) -> Result<Outcome, HandshakeFailure> {
        let (mut recv, hello, greeting) = self.hear_hello().await?;
        let peer = self.peer(&hello);
        let mut send = self.connection.open_uni().await.map_err(|_| HandshakeFailure::Gone)?;
        if peer.name == self.shared.name {
            // The dialer finds out from our hello, and hangs up.
            self.say_hello(&mut send, None).await?;
            self.connection.closed().await;
            return Err(match self.namesake(&peer) {
                TransportError::Myself => HandshakeFailure::Duplicate,
                error => HandshakeFailure::Refuse(error),
            });
        }
        if let Err(refusal) = self.check_greeting(&peer, &greeting) {
            // The dialer needs this end's greeting to refuse as well, and then hangs up.
            self.say_hello(&mut send, None).await?;
            // An earlier version may not know the rule. It gets the reason before its attempt times out.
            let _open = timeout(self.shared.config.connect_timeout / 2, self.connection.closed()).await;
            return Err(refusal);
        }
        let number = self.shared.table.params();
        if !self.is_arbiter() {
            self.check(&peer, &hello)?;
            self.say_hello(&mut send, None).await?;
            let id = (peer.incarnation, read_link_id(&mut recv).await?);
            self.check(&peer, &hello)?;
            return Ok(Outcome::Open(self.link(peer, &hello, number, id)?, send, recv));
        }
        let reservation = self.reserve(&peer, &hello)?;
        self.say_hello(&mut send, Some(number)).await?;
        if read_link_id(&mut recv).await? != number {
            let error = TransportError::Handshake("the link's number came back changed".to_owned());
            return Err(HandshakeFailure::Refuse(error));
        }
        if !self.shared.table.holds(&reservation) {
            return Err(HandshakeFailure::Duplicate);
        }
        let link = self.link(peer, &hello, number, (self.incarnation, number))?;
        Ok(Outcome::Open(link, send, recv))
    }

    fn check_greeting(&self, peer: &Peer, greeting: &[u8]) -> Result<(), HandshakeFailure> {
        let checked = self.shared.receiver.check_greeting(peer, self.connection.remote_address(), greeting);
        checked.map_err(|reason| HandshakeFailure::Refuse(TransportError::RefusedByPeer(reason)))
    }

    /// As the one that is not the arbiter, and keeps no place: refuses who comes too late, at the hello and again at the end, since a later
    /// incarnation may have come between.
    fn check(&self, peer: &Peer, hello: &Hello) -> Result<(), HandshakeFailure> {
        match self.shared.table.judge(peer, hello) {
            Admission::Refuse(error) => Err(HandshakeFailure::Refuse(self.explained(error))),
            Admission::Open | Admission::Replace(_) | Admission::Duplicate => Ok(()),
        }
    }

    /// As the arbiter: keeps the place for the newcomer, and ends the link that it replaces.
    fn reserve(&self, peer: &Peer, hello: &Hello) -> Result<Reservation, HandshakeFailure> {
        let mut reservation =
            self.shared.table.reserve(peer, hello).map_err(|admission| match admission {
                Admission::Refuse(error) => HandshakeFailure::Refuse(self.explained(error)),
                Admission::Duplicate | Admission::Open | Admission::Replace(_) => HandshakeFailure::Duplicate,
            })?;
        if let Some((old, reason)) = reservation.replaced.take() {
            self.shared.end(&old, reason);
        }
        Ok(reservation)
    }

    /// Closes the connection unless it became a link, and finds the words for it. `None` when there is a link already.
    fn conclude(
        mut self,
        result: Result<Outcome, HandshakeFailure>,
    ) -> Result<Option<Outcome>, TransportError> {
        self.concluded = true;
        match result {
            Ok(outcome) => Ok(Some(outcome)),
            Err(HandshakeFailure::Duplicate) => {
                Close::Duplicate.apply(self.connection);
                Ok(None)
            }
            Err(HandshakeFailure::Refuse(error)) => {
                Close::Refused(error.to_string()).apply(self.connection);
                Err(error)
            }
            Err(HandshakeFailure::Gone) => match self.connection.close_reason() {
                Some(reason) => handshake_error(&reason).map_or(Ok(None), Err),
                None => {
                    let error = TransportError::Handshake("the control stream ended early".to_owned());
                    Close::Refused(error.to_string()).apply(self.connection);
                    Err(error)
                }
            },
        }
    }

    async fn say_hello(&self, stream: &mut SendStream, link_id: Option<u64>) -> Result<(), HandshakeFailure> {
        /// Above all other streams, whose priority is 0.
        const CONTROL_PRIORITY: i32 = 1;
        stream.set_priority(CONTROL_PRIORITY).map_err(|_| HandshakeFailure::Gone)?;
        let hello = Hello {
            incarnation: self.incarnation,
            // Bounded by `Config::check`.
            frame_max: u32::try_from(self.shared.config.frame_bytes_max).unwrap_or(u32::MAX),
            over: self.shared.table.over(&self.subject.name),
            version: VERSION,
        };
        let mut bytes = vec![Lane::Control.number()];
        bytes.extend_from_slice(&hello.encode_with(&self.greeting));
        if let Some(id) = link_id {
            bytes.extend_from_slice(&id.to_le_bytes());
        }
        Ok(stream.write_all(&bytes).await?)
    }

    /// The peer's first stream is its control stream.
    async fn hear_hello(&self) -> Result<(RecvStream, Hello, Vec<u8>), HandshakeFailure> {
        let mut stream = self.connection.accept_uni().await.map_err(|_| HandshakeFailure::Gone)?;
        let mut kind = [0];
        stream.read_exact(&mut kind).await.map_err(HelloError::Stream)?;
        if kind[0] != Lane::Control.number() {
            let error = TransportError::Handshake("the first stream is not the control lane".to_owned());
            return Err(HandshakeFailure::Refuse(error));
        }
        let (hello, greeting) = Hello::read(&mut stream).await?;
        Ok((stream, hello, greeting))
    }

    fn peer(&self, hello: &Hello) -> Peer {
        Peer { name: self.subject.name.clone(), role: self.subject.role, incarnation: hello.incarnation }
    }

    /// Who bears this node's own name: this node, or another process.
    fn namesake(&self, peer: &Peer) -> TransportError {
        if peer.incarnation == self.incarnation {
            return TransportError::Myself;
        }
        let (own, other) = (self.own_address(), self.connection.remote_address());
        let is_later = peer.incarnation > self.incarnation;
        let at = Box::new(if is_later { [own, other] } else { [other, own] });
        TransportError::Namesakes { name: peer.name.clone(), at }
    }

    /// Where this end is, as far as it knows.
    fn own_address(&self) -> SocketAddr {
        let mut own = self.shared.endpoint.local_addr().unwrap_or(self.shared.config.bind);
        if let Some(ip) = self.connection.local_ip() {
            own.set_ip(ip);
        }
        own
    }

    /// Says where both are when a peer is refused for a later process of its name that is connected from elsewhere.
    fn explained(&self, error: TransportError) -> TransportError {
        let (name, earlier) = (self.subject.name.clone(), self.connection.remote_address());
        let present = self.shared.table.living(&name).and_then(|link| link.connection());
        match (&error, present.map(|connection| connection.remote_address())) {
            (TransportError::Superseded { .. }, Some(later)) if later != earlier => {
                TransportError::Namesakes { name, at: Box::new([earlier, later]) }
            }
            _ => error,
        }
    }

    fn is_arbiter(&self) -> bool {
        self.shared.name < self.subject.name
    }

    /// The link, unless this end has taken another incarnation since the handshake began.
    fn link(
        &self,
        peer: Peer,
        hello: &Hello,
        number: u64,
        id: (u64, u64),
    ) -> Result<Arc<QuicLink>, HandshakeFailure> {
        if self.incarnation != self.shared.table.incarnation() {
            return Err(HandshakeFailure::Duplicate);
        }
        let config = &self.shared.config;
        let params = LinkParams {
            peer,
            number,
            id,
            frame_max: config.frame_bytes_max.min(hello.frame_max as usize),
            header_max: config.bulk_header_bytes_max,
        };
        let (connection, readiness) = (self.connection.clone(), self.shared.readiness.clone());
        Ok(Arc::new(QuicLink::new(params, connection, readiness, self.shared.counters.clone())))
    }
}

impl Drop for Exchange<'_> {
    /// The peer may have all it waits for, and a session that goes on over another connection: it must not take silence for a goodbye.
    fn drop(&mut self) {
        if !self.concluded {
            Close::Refused("the handshake took too long".to_owned()).apply(self.connection);
        }
    }
}

impl From<HelloError> for HandshakeFailure {
    fn from(error: HelloError) -> Self {
        match error {
            HelloError::Refused(error) => Self::Refuse(error),
            HelloError::Stream(ReadExactError::FinishedEarly(_) | ReadExactError::ReadError(_)) => Self::Gone,
        }
    }
}

impl From<WriteError> for HandshakeFailure {
    fn from(_: WriteError) -> Self {
        Self::Gone
    }
}
