//! Tests a new identity by handshakes with linked members, before it replaces the present one.
//!
//! An open connection cannot tell: it shows the certificate that the peer had at its start, and nothing of what the peer trusts.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::contract::{RenewError, TransportError};
use crate::peer::{PeerName, Role};
use crate::quic::close_codes::Close;
use crate::quic::connect::dial::tls_error;
use crate::quic::shared_state::QuicShared;
use crate::quic::tls::config::Tls;

/// Maximum number of members that are asked.
const PEERS_MAX: usize = 16;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) struct IdentityTrial {
    tls: Tls,
    done: oneshot::Sender<Result<(), RenewError>>,
}

impl IdentityTrial {
    /// `submit` passes the trial to the transport's thread.
    pub(crate) fn begin(
        tls: Result<Tls, RenewError>,
        submit: impl FnOnce(Self),
    ) -> BoxFuture<'static, Result<(), RenewError>> {
        let (done, result) = oneshot::channel();
        let submitted = tls.map(|tls| submit(Self { tls, done }));
        Box::pin(async move {
            submitted?;
            // A closed transport has no link to lose.
            result.await.unwrap_or(Ok(()))
        })
    }

    pub(crate) async fn run(self, shared: Arc<QuicShared>) {
        let present = shared.tls.current();
        // Certificates that were issued together expire together, and one node has to renew first.
        let ignores_expired_peers = self.tls.has_trust_of(&present) || present.has_expired();
        let mut expired = 0;
        let mut peers = Vec::new();
        for link in shared.table.links().iter().filter(|link| link.params.peer.role == Role::Member) {
            peers.extend(link.connection().map(|it| (link.params.peer.name.clone(), it.remote_address())));
        }
        let mut attempts = Vec::new();
        for (name, address) in peers.iter().take(PEERS_MAX) {
            attempts.push(timeout(shared.config.connect_timeout, self.handshake(&shared, name, *address)));
        }
        let (results, mut accepted, mut refusals) = (join_all(attempts).await, 0, Vec::new());
        for ((name, _), result) in peers.iter().zip(results) {
            match result {
                // A revocation ends a link on purpose.
                Ok(Ok(()) | Err(TransportError::Revoked)) => accepted += 1,
                Ok(Err(TransportError::Expired | TransportError::AuthorityExpired))
                    if ignores_expired_peers =>
                {
                    expired += 1
                }
                // The new files no longer have the expired authority of the peer.
                Ok(Err(TransportError::WrongAuthority)) if present.lacks_valid_authority() => expired += 1,
                Ok(Err(TransportError::Unreachable(_))) | Err(_) => {}
                Ok(Err(error)) => refusals.push(format!("it would end the link with {name} ({error})")),
            }
        }
        let has_answer = accepted + expired > 0;
        let is_safe = peers.is_empty() || (has_answer && accepted >= refusals.len());
        let reason = refusals.into_iter().min().unwrap_or_else(|| "no member answers a handshake".to_owned());
        // The caller may have stopped waiting.
        let _ = self.done.send(if is_safe { Ok(()) } else { Err(RenewError::Unusable(reason)) });
    }

    async fn handshake(
        &self,
        shared: &QuicShared,
        name: &PeerName,
        address: SocketAddr,
    ) -> Result<(), TransportError> {
        let (crypto, verifier) = self.tls.for_dial(Some(name)).map_err(TransportError::BadCertificate)?;
        let mut config = (shared.client)(crypto);
        config.transport_config(shared.connection.clone());
        let connecting = shared.endpoint.connect_with(config, address, &self.tls.server_name(Some(name)));
        let connecting = connecting.map_err(|error| TransportError::Unreachable(error.to_string()))?;
        let connection = connecting.await.map_err(|error| tls_error(&verifier, &error))?;
        // The peer sends this frame once it has accepted our certificate (RFC 9001 §4.1.2).
        while connection.stats().frame_rx.handshake_done == 0 {
            if let Ok(error) = timeout(POLL_INTERVAL, connection.closed()).await {
                return Err(tls_error(&verifier, &error));
            }
        }
        Close::Duplicate.apply(&connection);
        Ok(())
    }
}
