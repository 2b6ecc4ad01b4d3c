//! What goes back to a client: answers are put together and sent when there are enough, and a client that takes none is given up.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::redis::reply::{Reply, Version};

/// So many bytes are put together.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;
/// So long a client may take none of them.
const PATIENCE: Duration = Duration::from_secs(30);

/// The way back to a client.
pub(crate) struct Outlet<W> {
    stream: W,
    buffer: BytesMut,
}

impl<W: AsyncWrite + Unpin> Outlet<W> {
    pub(crate) fn new(stream: W) -> Self {
        Self { stream, buffer: BytesMut::new() }
    }

    /// Adds an answer. Waits for the client if it has many to take.
    pub(crate) async fn send(&mut self, reply: &Reply, version: Version) -> io::Result<()> {
        reply.write(version, &mut self.buffer);
        self.make_room().await
    }

    /// The answers that are not sent yet. Call [`Outlet::make_room`] after adding some.
    pub(crate) const fn buffer(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Sends the answers if they fill the buffer.
    pub(crate) async fn make_room(&mut self) -> io::Result<()> {
        if self.buffer.len() >= BUFFER_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Sends all answers.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        while !self.buffer.is_empty() {
            match timeout(PATIENCE, self.stream.write_buf(&mut self.buffer)).await {
                Ok(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => written.map(drop)?,
                Err(_late) => return Err(io::ErrorKind::TimedOut.into()),
            }
        }
        if self.buffer.capacity() > 4 * BUFFER_BYTES {
            self.buffer = BytesMut::new();
        }
        self.stream.flush().await
    }
}
