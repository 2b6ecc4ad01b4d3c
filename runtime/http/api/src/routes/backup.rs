//! `GET /backup`: the node's state as it is, consistent and verifiable, as a stream of known length.
//!
//! Who may have it is the configuration's to say: whoever has a backup has everything.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_web::body::SizedStream;
use actix_web::http::header::CONTENT_TYPE;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::LocalBoxStream;
use synod::services::kv::KvCause;
use tokio::time::{Instant, sleep};

use crate::backend::service::Backup;
use crate::boxed_spawn::spawn_boxed;
use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::Query;
use crate::state::gateway_state::GatewayState;

const PARAMETERS: &[&str] = &["timeout_ms"];
const NO_ROOM: &str =
    "this node's disk has no room for the snapshot that a backup is made of: free some, or ask another node";
/// A node may be given so long to write a large map's snapshot.
pub(super) const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
/// How long an unread backup is kept. A client reads nothing while it sends a part to a bucket, with retries. A replaced snapshot
/// keeps its room on the disk meanwhile.
const IDLE: Duration = Duration::from_secs(600);

/// How much is handed over at once, in bytes: somebody on a slow line takes a part a minute.
const SLICE: usize = 16 << 10;

/// `GET /backup`
pub(crate) async fn backup(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let asked = Query::of(&request, PARAMETERS)?.asked_deadline_of(&request, TIMEOUT_MAX)?;
    let deadline = asked.unwrap_or_else(|| Deadline::new(state.config.timeout_max));
    let service = state.service(&request, deadline).await?;
    let taken = service.backup(deadline.left()).await.map_err(|error| match error.cause {
        KvCause::NoSpace => Fault::NotReady(NO_ROOM.to_owned()),
        _ => error.into(),
    });
    let Backup { index, length, pieces } = taken?;
    Ok(HttpResponse::Ok()
        .insert_header((CONTENT_TYPE, "application/octet-stream"))
        .insert_header(("Synod-Index", index.0.to_string()))
        .body(SizedStream::new(length, BackupStream::from(pieces))))
}

/// A backup that ends when nobody has taken a piece of it for too long.
pub(super) struct BackupStream(Rc<RefCell<BackupProgress>>);

struct BackupProgress {
    /// `None` when it was given up.
    pieces: Option<LocalBoxStream<'static, io::Result<Bytes>>>,
    /// What is left of the last one.
    piece: Bytes,
    /// When somebody last asked for a piece, and whether he waits for it.
    last: Instant,
    waits: bool,
}

impl From<LocalBoxStream<'static, io::Result<Bytes>>> for BackupStream {
    fn from(pieces: LocalBoxStream<'static, io::Result<Bytes>>) -> Self {
        let progress = Rc::new(RefCell::new(BackupProgress {
            pieces: Some(pieces),
            piece: Bytes::new(),
            last: Instant::now(),
            waits: false,
        }));
        spawn_boxed(end_when_idle(Rc::downgrade(&progress)));
        Self(progress)
    }
}

impl Stream for BackupStream {
    type Item = io::Result<Bytes>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut progress = self.0.borrow_mut();
        progress.last = Instant::now();
        if progress.piece.is_empty() {
            let next = match &mut progress.pieces {
                Some(pieces) => pieces.as_mut().poll_next(task),
                None => Poll::Ready(Some(Err(io::Error::other("it was given up, for nobody took it")))),
            };
            progress.waits = next.is_pending();
            match ready!(next).transpose()? {
                Some(piece) => progress.piece = piece,
                None => return Poll::Ready(None),
            }
        }
        let size = progress.piece.len().min(SLICE);
        Poll::Ready(Some(Ok(progress.piece.split_to(size))))
    }
}

/// Gives a backup up that nobody takes.
async fn end_when_idle(progress: Weak<RefCell<BackupProgress>>) {
    loop {
        sleep(IDLE / 4).await;
        let Some(progress) = progress.upgrade() else { return };
        let mut progress = progress.borrow_mut();
        if !progress.waits && progress.last.elapsed() > IDLE {
            progress.pieces = None;
            return;
        }
    }
}
