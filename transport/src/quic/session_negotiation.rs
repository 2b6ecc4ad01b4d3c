//! Negotiates the session of a connection: it resumes the previous session or begins a new one.
//!
//! Each end says first which session it holds and what it has received of it. If both hold the same one, it goes on; so does one of which
//! the other end has never heard, since the connection that began it broke too early. If not, one of them has given its session up, and
//! both begin another.

use std::sync::Arc;

use quinn::{RecvStream, SendStream};
use tokio::time::timeout;

use super::link::QuicLink;
use super::shared_state::QuicShared;
use crate::contract::CloseReason;
use crate::lane::REPLAYED;
use crate::metrics::add;
use crate::session::{RESUME_BYTES, Resume, Session, SessionName, SessionParams};

/// A session and what the peer has been told of it.
pub(crate) struct Agreed {
    pub(crate) session: Arc<Session>,
    pub(crate) told: [u64; REPLAYED],
}

/// Settles what the connection carries and tells the receiver; `None` when it carries nothing.
pub(crate) async fn agree(
    shared: &Arc<QuicShared>,
    link: &Arc<QuicLink>,
    send: &mut SendStream,
    recv: &mut RecvStream,
) -> Option<Agreed> {
    let begun = SessionName(link.params.id.0, link.params.id.1);
    let held = hold(shared, link);
    let latest = shared.sessions.latest(&link.params.peer.name);
    let own = held.as_ref().map(|session| (session.name(), session.receipts.tell()));
    let own = Resume::of(own, begun, latest);
    let theirs = timeout(shared.config.connect_timeout, exchange(&own, send, recv)).await.ok()??;
    if link.is_over() {
        return None;
    }
    let name = own.settle(&theirs, begun);
    // A peer that holds none either says what it has received of nothing, which is checked.
    let received = if theirs.session == name { theirs.received } else { [0; REPLAYED] };
    let agreed = match held {
        Some(session) if session.name() == name => {
            go_on(shared, link, &session, received)?;
            Agreed { session, told: own.received }
        }
        held => {
            if let Some(session) = held {
                // Not the connection that is being settled: that one goes on with another session.
                session.interrupt(link.params.number, &CloseReason::GivenUp);
                shared.finish(&session, CloseReason::GivenUp);
            }
            Agreed { session: begin(shared, link, name, received)?, told: [0; REPLAYED] }
        }
    };
    Some(agreed)
}

/// The session with this very incarnation, kept from lapsing; one with another incarnation has ended.
fn hold(shared: &Arc<QuicShared>, link: &QuicLink) -> Option<Arc<Session>> {
    let peer = &link.params.peer;
    let found = shared.sessions.find(&peer.name)?;
    let same = found.is_with(peer);
    if same && found.begin(link.params.number) {
        return Some(found);
    }
    shared.finish(&found, if same { CloseReason::GivenUp } else { CloseReason::Restarted });
    None
}

async fn exchange(own: &Resume, send: &mut SendStream, recv: &mut RecvStream) -> Option<Resume> {
    send.write_all(&own.encode()).await.ok()?;
    let mut bytes = [0; RESUME_BYTES];
    recv.read_exact(&mut bytes).await.ok()?;
    Some(Resume::decode(&bytes))
}

fn go_on(
    shared: &Arc<QuicShared>,
    link: &Arc<QuicLink>,
    session: &Arc<Session>,
    received: [u64; REPLAYED],
) -> Option<()> {
    match session.attach(link.clone(), received) {
        Ok(again) => {
            add(&shared.counters.connections, 1);
            add(&shared.counters.frames_replayed, usize::try_from(again?).unwrap_or(usize::MAX));
            shared.receiver.resumed(&session.handle());
            Some(())
        }
        Err(impossible) => {
            add(&shared.counters.violations, 1);
            shared.finish(session, CloseReason::Violation(impossible.to_string()));
            None
        }
    }
}

fn begin(
    shared: &Arc<QuicShared>,
    link: &Arc<QuicLink>,
    name: SessionName,
    received: [u64; REPLAYED],
) -> Option<Arc<Session>> {
    let (peer, id) = (link.params.peer.clone(), link.params.number);
    let closing = Arc::new(tokio::sync::Notify::new());
    let closed = closing.clone();
    let params = SessionParams { peer, id, name, frame_max: link.params.frame_max };
    let held = shared.readiness.is_some().then(|| shared.held.clone());
    let session = Session::new(params, &shared.config, held, move || closed.notify_one());
    let session = Arc::new(session);
    session.begin(id);
    match session.attach(link.clone(), received) {
        Ok(_) => {}
        Err(impossible) => {
            add(&shared.counters.violations, 1);
            shared.end(link, CloseReason::Violation(impossible.to_string()));
            return None;
        }
    }
    shared.sessions.enter(&session);
    add(&shared.counters.connections, 1);
    add(&shared.counters.links_opened, 1);
    shared.receiver.connected(session.handle());
    shared.tasks.spawn(guard(shared.clone(), session.clone(), closing));
    Some(session)
}

/// Ends the session when this end closes it, or when its peer stays away for too long.
async fn guard(shared: Arc<QuicShared>, session: Arc<Session>, closing: Arc<tokio::sync::Notify>) {
    let reason = tokio::select! {
        biased;
        () = closing.notified() => session.closed_by_us(),
        reason = session.lapsed(shared.config.reconnect_window) => Some(reason),
        () = session.until_over() => None,
    };
    if let Some(reason) = reason {
        shared.finish(&session, reason);
    }
}
