//! Holds a reply back until the peer has received all earlier messages, in whichever lane.
//!
//! The barrier is a request for a manifest in each lane, which every version answers. Replies that wait together share one.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use synod_protocols::Timestamp;
use synod_transport::{CloseReason, Lane, ORDERED_LANES};
use synod_wire::{Head, encode_body};

use super::reply_future::ReplyFuture;
use super::session::Session;

/// Maximum number of replies that wait on one link. It is more than a node has bonds.
const REPLIES_MAX: usize = 1 << 21;

/// Queues a reply. Returns the task that sends the queue, unless it runs already.
pub(crate) fn reply_after_messages(
    session: Arc<Session>,
    head: Head,
    body: Bytes,
) -> Option<impl Future<Output = ()> + Send> {
    let mut replies = session.held_replies.lock();
    if replies.len() >= REPLIES_MAX {
        drop(replies);
        session.link().close(CloseReason::Violation("it answers no requests".to_owned()));
        return None;
    }
    replies.push((head, body));
    (replies.len() == 1).then(|| send_held(session.clone()))
}

async fn send_held(session: Arc<Session>) {
    loop {
        let count = session.held_replies.lock().len();
        join_all((0..ORDERED_LANES).map(|lane| pass(&session, Lane::Ordered(lane)))).await;
        session.parcels.until_settled().await;
        for position in 0..count {
            let (head, body) = session.held_replies.lock()[position].clone();
            // If the link has ended, the request has failed at the peer.
            let _ = session.send_or_wait(Lane::Control, &head, body).await;
        }
        let mut replies = session.held_replies.lock();
        *replies = replies.split_off(count);
        if replies.is_empty() {
            return;
        }
    }
}

/// Completes when the peer has read the present frames of a lane, or the link has ended.
async fn pass(session: &Arc<Session>, lane: Lane) {
    if let Some((reply, _)) = ReplyFuture::enter(session, Timestamp::NEVER)
        && session.send_or_wait(lane, &Head::Describe(reply.correlation()), encode_body(&"")).await.is_ok()
    {
        let _ = reply.await;
    }
}
