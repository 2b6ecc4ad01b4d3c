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
use actix_web::{HttpRequest, HttpResponse, rt};
use bytes::Bytes;
use futures_util::Stream;
use futures_util::stream::LocalBoxStream;
use synod::services::kv::KvCause;
use tokio::time::{Instant, sleep};

use crate::fault::Fault;
use crate::gate::Gate;
use crate::patience::Patience;
use crate::query::Query;
use crate::service::Backup;

const PARAMETERS: &[&str] = &["timeout_ms"];
const NO_ROOM: &str =
    "this node's disk has no room for the snapshot that a backup is made of: free some, or ask another node";
/// A node may be given so long to write a large map's snapshot.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
/// For how long a backup is kept for somebody who takes nothing of it. While it is read, a snapshot that another one has replaced keeps its room on
/// the disk.
const IDLE: Duration = Duration::from_secs(60);

/// How much is handed over at once, in bytes: somebody on a slow line takes a part a minute.
const SLICE: usize = 16 << 10;

/// `GET /backup`
pub(crate) async fn backup(request: HttpRequest, gate: Data<Gate>) -> Result<HttpResponse, Fault> {
    let asked = Query::of(&request, PARAMETERS)?.asked_patience_of(&request, TIMEOUT_MAX)?;
    let patience = asked.unwrap_or_else(|| Patience::new(gate.config.timeout_max));
    let service = gate.service(&request, patience).await?;
    let taken = service.backup(patience.left()).await.map_err(|error| match error.cause {
        KvCause::NoSpace => Fault::NotReady(NO_ROOM.to_owned()),
        _ => error.into(),
    });
    let Backup { index, length, pieces } = taken?;
    Ok(HttpResponse::Ok()
        .insert_header((CONTENT_TYPE, "application/octet-stream"))
        .insert_header(("Synod-Index", index.0.to_string()))
        .body(SizedStream::new(length, Taken::from(pieces))))
}

/// A backup that ends when nobody has taken a piece of it for too long.
struct Taken(Rc<RefCell<Taking>>);

struct Taking {
    /// `None` when it was given up.
    pieces: Option<LocalBoxStream<'static, io::Result<Bytes>>>,
    /// What is left of the last one.
    piece: Bytes,
    /// When somebody last asked for a piece, and whether he waits for it.
    last: Instant,
    waits: bool,
}

impl From<LocalBoxStream<'static, io::Result<Bytes>>> for Taken {
    fn from(pieces: LocalBoxStream<'static, io::Result<Bytes>>) -> Self {
        let taking = Rc::new(RefCell::new(Taking {
            pieces: Some(pieces),
            piece: Bytes::new(),
            last: Instant::now(),
            waits: false,
        }));
        rt::spawn(look_after(Rc::downgrade(&taking)));
        Self(taking)
    }
}

impl Stream for Taken {
    type Item = io::Result<Bytes>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut taking = self.0.borrow_mut();
        taking.last = Instant::now();
        if taking.piece.is_empty() {
            let next = match &mut taking.pieces {
                Some(pieces) => pieces.as_mut().poll_next(task),
                None => Poll::Ready(Some(Err(io::Error::other("it was given up, for nobody took it")))),
            };
            taking.waits = next.is_pending();
            match ready!(next).transpose()? {
                Some(piece) => taking.piece = piece,
                None => return Poll::Ready(None),
            }
        }
        let size = taking.piece.len().min(SLICE);
        Poll::Ready(Some(Ok(taking.piece.split_to(size))))
    }
}

/// Gives a backup up that nobody takes.
async fn look_after(taking: Weak<RefCell<Taking>>) {
    loop {
        sleep(IDLE / 4).await;
        let Some(taking) = taking.upgrade() else { return };
        let mut taking = taking.borrow_mut();
        if !taking.waits && taking.last.elapsed() > IDLE {
            taking.pieces = None;
            return;
        }
    }
}
