//! The sizes, the stream and the executor with which hyper runs connections to clients and to instances.

use std::error::Error;

use hyper::rt::Executor;
use tokio::io::{AsyncRead, AsyncWrite};

/// Maximum size of the read buffer and of the write buffer of one connection.
pub(crate) const BUFFER_BYTES_MAX: usize = 128 * 1024;
/// Maximum number of open streams of one HTTP/2 connection.
pub(crate) const STREAMS_MAX: u32 = 100;
/// Maximum number of bytes of one HTTP/2 stream that wait for their receiver.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 256 * 1024;

/// TCP or TLS. A trait object, so that hyper is compiled once.
pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// Runs the streams of HTTP/2 on the thread of their connection.
#[derive(Clone, Copy)]
pub(crate) struct LocalExecutor;

impl<F: Future + 'static> Executor<F> for LocalExecutor {
    fn execute(&self, future: F) {
        tokio::task::spawn_local(future);
    }
}

/// The RST_STREAM or GOAWAY of the peer that caused this error.
pub(crate) fn peer_error(error: &hyper::Error) -> Option<&h2::Error> {
    error.source()?.downcast_ref::<h2::Error>().filter(|error| error.is_remote())
}
