//! Closes the link to one peer, all links, or the whole transport.

use std::time::Duration;

use tokio::time::timeout;

use super::close_codes::Close;
use super::goodbye::GOODBYE_TIMEOUT;
use super::shared_state::QuicShared;
use crate::contract::CloseReason;
use crate::peer::PeerName;

/// How long the last packets of closed connections may take to leave.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(150);

/// Ends the session with a peer and the connection to it, if there are any.
pub(crate) fn forget(shared: &QuicShared, name: &PeerName) {
    if let Some(session) = shared.sessions.living(name) {
        shared.finish(&session, CloseReason::Forgotten);
    }
    if let Some(link) = shared.table.living(name) {
        shared.end(&link, CloseReason::Forgotten);
    }
}

/// Ends all sessions and all connections.
pub(crate) fn end_all(shared: &QuicShared, reason: &CloseReason) {
    for session in shared.sessions.all() {
        shared.finish(&session, reason.clone());
    }
    for link in shared.table.links() {
        shared.end(&link, reason.clone());
    }
}

/// Lets queued frames out, then ends every link.
pub(crate) async fn drain_and_close(shared: &QuicShared, reason: CloseReason, grace: Duration) {
    shared.endpoint.set_server_config(None);
    let sessions = shared.sessions.all();
    sessions.iter().for_each(|session| session.drain());
    let drained = async {
        for session in &sessions {
            session.drained().await;
        }
    };
    // What has not left by then is given back with its link. The goodbyes count against the grace, too.
    let _ = timeout(grace.saturating_sub(GOODBYE_TIMEOUT + CLOSE_TIMEOUT), drained).await;
    end_all(shared, &reason);
    shared.goodbyes.said().await;
    Close::Link(reason).apply_to_all(&shared.endpoint);
    // Peers that do not answer find out by their idle timeout.
    let _ = timeout(CLOSE_TIMEOUT, shared.endpoint.wait_idle()).await;
}
