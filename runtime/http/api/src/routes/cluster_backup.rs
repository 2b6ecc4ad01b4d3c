//! `GET /backup/all`: a backup of the whole cluster, as a stream of unknown length.
//!
//! It has a path of its own, so that a node of an earlier release answers 404 and never sends a single map.

use std::io;
use std::time::Duration;

use actix_web::http::header::CONTENT_TYPE;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse};
use bytes::Bytes;
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{Stream, StreamExt};
use synod::node::NodeOperations;
use synod::services::backup::{BackupError, ClusterBackupOptions};
use tokio::time::timeout;

use crate::fault::Fault;
use crate::request::deadline::Deadline;
use crate::request::query::{Query, malformed};
use crate::routes::backup::{BackupStream, TIMEOUT_MAX};
use crate::routes::backup_frames::frame;
use crate::state::gateway_state::GatewayState;
use crate::state::shutdown::ShutdownSignal;

/// Maximum time without a frame while the node waits for a part.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const NO_CLUSTER: &str = "this node is no member of a cluster: save its map with `backup --map`";

type Pieces = LocalBoxStream<'static, io::Result<Bytes>>;

/// `GET /backup/all`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["skip", "frames", "timeout_ms"])?;
    let has_frames = query.text("frames")?.map_or(Ok(false), |text| text.parse());
    let has_frames = has_frames.map_err(|_| malformed("frames", "use true or false"))?;
    let mut options = ClusterBackupOptions::default();
    let deadline = query.asked_deadline_of(&request, TIMEOUT_MAX)?.unwrap_or(Deadline::new(options.timeout));
    options.timeout = deadline.whole();
    let skip = query.text("skip")?.unwrap_or_default();
    options.skip = skip.split_terminator(',').map(str::to_owned).collect();
    let node =
        state.first.node().filter(|node| node.cluster().is_ok()).ok_or(Fault::Elsewhere(NO_CLUSTER))?;
    let backup = deadline.wait(node.backup_all(options)).await?.map_err(refusal)?;
    let pieces = stream::try_unfold((backup, state.stopping.clone()), |(mut backup, stopping)| async move {
        let piece = unless_stopping(backup.next(), stopping.clone()).await.map_err(io::Error::other)?;
        Ok(piece.map(|piece| (piece, (backup, stopping))))
    });
    let body = if has_frames { in_frames(pieces.boxed_local()).boxed_local() } else { pieces.boxed_local() };
    Ok(HttpResponse::Ok()
        .insert_header((CONTENT_TYPE, "application/octet-stream"))
        .streaming(BackupStream::from(body)))
}

/// An unknown part is the client's mistake, which no retry mends.
fn refusal(error: BackupError) -> Fault {
    let text = error.to_string();
    if matches!(error, BackupError::UnknownPart { .. }) {
        Fault::Malformed(text)
    } else {
        Fault::NotReady(text)
    }
}

async fn unless_stopping<T>(
    work: impl Future<Output = Result<T, BackupError>>,
    mut stopping: ShutdownSignal,
) -> Result<T, BackupError> {
    tokio::select! {
        biased;
        () = stopping.wait() => Err(BackupError::of("the node shuts down")),
        done = work => done,
    }
}

/// A heartbeat cancels nothing, because `pieces` keeps the call that is under way.
fn in_frames(pieces: Pieces) -> impl Stream<Item = io::Result<Bytes>> {
    stream::unfold(pieces, |mut pieces| async move {
        let piece = timeout(HEARTBEAT_INTERVAL, pieces.next()).await.unwrap_or(Some(Ok(Bytes::new())))?;
        Some((Ok(frame(piece)), pieces))
    })
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use tokio::sync::oneshot;

    use super::*;
    use crate::routes::backup_frames::BackupFrameReader;

    #[actix_web::test]
    async fn a_wait_sends_heartbeats_and_a_failure_arrives_with_its_cause() {
        let (sender, late) = oneshot::channel();
        let pieces = stream::iter([Ok(Bytes::from("first "))])
            .chain(stream::once(async { Ok(late.await.unwrap()) }))
            .chain(stream::iter([Err(io::Error::other("cannot back up a"))]));
        let mut frames = in_frames(pieces.boxed_local()).map(Result::unwrap).boxed_local();
        let mut body = vec![frames.next().await.unwrap(), frames.next().await.unwrap()];
        assert_eq!(body[1], [0; 5][..]);
        sender.send(Bytes::from("second")).unwrap();
        body.extend(frames.collect::<Vec<_>>().await);
        let mut file = Vec::new();
        let error = BackupFrameReader::new(&body.concat()[..]).read_to_end(&mut file).unwrap_err();
        assert_eq!((&*file, &*error.to_string()), (&b"first second"[..], "cannot back up a"));
    }
}
