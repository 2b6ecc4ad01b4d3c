//! Runs the blocking requests to a directory or a bucket.

use std::thread;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use crate::failure::Failure;

/// Maximum number of pieces that wait for the disk.
pub const PIECES_MAX: usize = 4;

/// Runs a blocking job on a thread of its own. Unlike with tokio's pool, a disk that hangs does not delay the end of the process.
pub async fn on_thread<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let (sender, done) = oneshot::channel();
    // Boxed, so that the code that starts a thread is compiled once.
    let run: Box<dyn FnOnce() + Send> = Box::new(move || drop(sender.send(job())));
    let started = thread::Builder::new().name("backup".to_owned()).spawn(run);
    started.map_err(|error| Failure::new(format!("cannot start a thread: {error}")))?;
    done.await.map_err(|_| Failure::new("the thread that writes it has panicked"))?
}

/// Each request of a place runs on a thread of its own, so this runtime only waits.
pub(super) fn block_on<T>(future: BoxFuture<'_, T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    Ok(runtime.map_err(Failure::of)?.block_on(future))
}
