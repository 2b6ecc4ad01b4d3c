//! The two directions of a connection, with their buffers and limits.
//!
//! Libraries send a whole pipeline before they read. So requests are still received while replies wait for the client.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::time::{Instant, sleep_until};

use crate::protocol::reply::{Reply, Version};
use crate::pubsub::outbox::{OUTBOX_BYTES_MAX, Outbox};

/// So many bytes of replies are sent together.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;
/// So much is read at a time.
const READ_BYTES: usize = 32 << 10;
/// Maximum size of the requests that wait behind unread replies, for one client.
pub(crate) const BACKLOG_BYTES_MAX: usize = 128 << 20;
/// The same for all clients of a listener.
const BACKLOGS_BYTES_MAX: usize = 512 << 20;
/// Maximum time in which a client reads none of its replies.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A connection to a client.
pub(crate) struct Socket {
    pub(crate) receive_buffer: ReceiveBuffer,
    pub(crate) outbox: Arc<Outbox>,
    writer: Box<dyn AsyncWrite + Unpin>,
    output: BytesMut,
}

/// What a client has sent.
pub(crate) struct ReceiveBuffer {
    pub(crate) input: BytesMut,
    /// Whether the client may have a backlog. One that has not proved itself may not.
    pub(crate) reads_ahead: bool,
    /// Whether the backlog met its limit. What came behind `input` was dropped.
    pub(crate) is_cut: bool,
    has_ended: bool,
    reader: Box<dyn AsyncRead + Unpin>,
    /// This client's part of `backlogs`.
    charged: usize,
    backlogs: Arc<AtomicUsize>,
}

impl Socket {
    /// `backlogs` counts the bytes of all clients' backlogs.
    pub(crate) fn new(stream: impl AsyncRead + AsyncWrite + 'static, backlogs: Arc<AtomicUsize>) -> Self {
        let (reader, writer) = split(stream);
        let receive_buffer = ReceiveBuffer {
            input: BytesMut::new(),
            reads_ahead: false,
            is_cut: false,
            has_ended: false,
            reader: Box::new(reader),
            charged: 0,
            backlogs,
        };
        Self { receive_buffer, outbox: Arc::default(), writer: Box::new(writer), output: BytesMut::new() }
    }

    /// Adds a reply. Waits for the client if it has many to take. A list leaves in parts.
    pub(crate) async fn send(&mut self, reply: &Reply, version: Version) -> io::Result<()> {
        for item in reply.write_head(version, &mut self.output) {
            item.write(version, &mut self.output);
            self.make_room().await?;
        }
        self.make_room().await
    }

    /// Adds the messages that are in the outbox now.
    pub(crate) async fn send_messages(&mut self, version: Version) -> io::Result<()> {
        for _ in 0..self.outbox.len() {
            let Some(message) = self.outbox.pop() else { break };
            self.send(&message, version).await?;
        }
        Ok(())
    }

    /// The replies that are not sent yet. Call [`Socket::make_room`] after adding some.
    pub(crate) const fn buffer(&mut self) -> &mut BytesMut {
        &mut self.output
    }

    /// Sends the replies if they fill the buffer.
    pub(crate) async fn make_room(&mut self) -> io::Result<()> {
        if self.output.len() >= BUFFER_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Sends all replies.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        let Self { receive_buffer, outbox, writer, output } = self;
        let mut progress = Instant::now();
        loop {
            let write = async {
                if !output.is_empty() && writer.write_buf(output).await? == 0 {
                    return Err(io::Error::from(io::ErrorKind::WriteZero));
                }
                if output.is_empty() { writer.flush().await.map(|()| true) } else { Ok(false) }
            };
            tokio::select! {
                biased;
                is_done = write => if is_done? { break } else { progress = Instant::now() },
                () = outbox.overflowed() => return Err(too_slow()),
                read = receive_buffer.read_ahead() => read?,
                () = async { sleep_until(progress + TIMEOUT).await } => return Err(io::ErrorKind::TimedOut.into()),
            }
        }
        if output.capacity() > 4 * BUFFER_BYTES {
            *output = BytesMut::new();
        }
        Ok(())
    }
}

impl ReceiveBuffer {
    /// Waits for more of the next request. Returns `false` at the end of the stream.
    pub(crate) async fn read(&mut self) -> io::Result<bool> {
        if self.charged > 0 {
            self.input = BytesMut::from(&self.input[..]);
            self.backlogs.fetch_sub(std::mem::take(&mut self.charged), Ordering::Relaxed);
        }
        self.input.reserve(READ_BYTES);
        Ok(self.reader.read_buf(&mut self.input).await? > 0)
    }

    /// Adds to the backlog. Past its limit the bytes are dropped, so that the client gets to read the error.
    async fn read_ahead(&mut self) -> io::Result<()> {
        if !self.reads_ahead || self.has_ended {
            return pending().await;
        }
        if self.is_cut {
            self.has_ended = self.reader.read_buf(&mut Vec::with_capacity(READ_BYTES)).await? == 0;
            return Ok(());
        }
        if self.input.capacity() - self.input.len() < READ_BYTES {
            self.input.reserve(READ_BYTES.max(self.input.len() / 2));
        }
        self.has_ended = self.reader.read_buf(&mut self.input).await? == 0;
        let more = self.input.len().saturating_sub(self.charged);
        self.charged += more;
        let all = self.backlogs.fetch_add(more, Ordering::Relaxed) + more;
        // Small backlogs are not cut for the large ones of others.
        self.is_cut = self.input.len() > if all > BACKLOGS_BYTES_MAX { 2 << 20 } else { BACKLOG_BYTES_MAX };
        Ok(())
    }
}

impl Drop for ReceiveBuffer {
    fn drop(&mut self) {
        self.backlogs.fetch_sub(self.charged, Ordering::Relaxed);
    }
}

/// Ends the connection of a subscriber whose outbox overflowed.
pub(crate) fn too_slow() -> io::Error {
    tracing::warn!("a Redis subscriber was disconnected: more than {OUTBOX_BYTES_MAX} bytes waited for it");
    io::ErrorKind::OutOfMemory.into()
}
