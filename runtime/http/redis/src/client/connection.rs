//! One connection: reads requests, lets the session answer all that came together, and passes on publications meanwhile.

use std::io;

use bytes::BytesMut;
use synod_http::internal::ShutdownSignal;

use crate::client::session::{Next, Session};
use crate::client::socket::{BACKLOG_BYTES_MAX, Socket, too_slow};
use crate::protocol::parser::{Malformed, Parser, Request, RequestLimits};
use crate::protocol::reply::Reply;

/// So many requests are answered together.
const REQUESTS_MAX: usize = 1_000;
/// What a client may send before it has proved itself. As in Redis.
const UNAUTHENTICATED_LIMITS: RequestLimits = RequestLimits { arguments: 10, bytes: 16 << 10 };

/// Serves a client until it leaves, sends what is no protocol, or the listener stops.
pub(crate) async fn serve(
    mut socket: Socket,
    mut session: Session,
    limits: RequestLimits,
    mut stopping: ShutdownSignal,
) -> io::Result<()> {
    let (mut parser, outbox) = (Parser::default(), socket.outbox.clone());
    let error = loop {
        if !session.renew() {
            break Some("NOPERM the client has lost the right to a channel that it subscribes to".to_owned());
        }
        socket.receive_buffer.reads_ahead = session.client.caller.is_some();
        let (requests, malformed) = take(&mut parser, &mut socket.receive_buffer.input, &session, limits);
        if requests.iter().any(is_of_browser) {
            tracing::warn!("a web page spoke HTTP to the Redis port: its connection was closed");
            return Ok(());
        }
        let has_more =
            requests.len() == REQUESTS_MAX || (!requests.is_empty() && session.client.caller.is_none());
        let unparsed = socket.receive_buffer.input.len();
        // A reply does not overtake a message that was published before its request.
        socket.send_messages(session.client.version).await?;
        if session.answer(requests, &mut socket).await? == Next::Leaves || malformed.is_some() {
            break malformed.map(|malformed| format!("ERR {malformed}"));
        }
        if has_more {
            // A backlog is answered without a read, which would let other clients have a turn.
            tokio::task::coop::consume_budget().await;
            continue;
        }
        socket.flush().await?;
        if socket.receive_buffer.input.len() > unparsed {
            continue;
        }
        if socket.receive_buffer.is_cut {
            break Some(format!(
                "ERR the pipeline is too long: at most {BACKLOG_BYTES_MAX} bytes of commands wait behind unread replies, and fewer on a busy node. \
                 The commands from here on did not run"
            ));
        }
        tokio::select! {
            has_read = socket.receive_buffer.read() => if !has_read? { return Ok(()) },
            () = outbox.filled() => {}
            () = outbox.overflowed() => return Err(too_slow()),
            () = session.client.authenticator.changed(), if session.subscriptions.len() > 0 => {}
            () = stopping.wait() => return Ok(()),
        }
    };
    if let Some(error) = error {
        socket.send(&Reply::Error(error.into()), session.client.version).await?;
    }
    socket.flush().await
}

/// The requests that have come whole, and what is wrong with the next one.
fn take(
    parser: &mut Parser,
    input: &mut BytesMut,
    session: &Session,
    limits: RequestLimits,
) -> (Vec<Request>, Option<Malformed>) {
    // What may follow a request of a stranger depends on its answer.
    let (limits, most) = match session.client.caller {
        Some(_) => (limits, REQUESTS_MAX),
        None => (UNAUTHENTICATED_LIMITS, 1),
    };
    let mut requests = Vec::new();
    while requests.len() < most {
        match parser.next(input, limits) {
            Ok(Some(request)) => requests.push(request),
            Ok(None) => break,
            Err(malformed) => return (requests, Some(malformed)),
        }
    }
    (requests, None)
}

/// Whether a request is the beginning of HTTP. A page in a browser can send that to a port of its machine, with commands behind it.
fn is_of_browser(request: &Request) -> bool {
    let Request::Whole(words) = request else { return false };
    words[0].eq_ignore_ascii_case(b"post") || words[0].eq_ignore_ascii_case(b"host:")
}
