//! The connection of a client, with or without TLS. It reports its progress to the connection's [`Activity`].

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use percent_encoding::percent_encode_byte;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use crate::message::framing::ByteStream;
use crate::server::activity::Activity;
use crate::server::half_close::HalfClose;
use crate::server::lengths::LengthScanner;

/// The beginning of every connection of HTTP/2 (RFC 9113 §3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n";
const FIRST_READ_BYTES: usize = 1024;

pub(super) struct ClientSocket {
    stream: Box<dyn ByteStream>,
    /// Bytes that are scanned and not yet passed on: the first ones, or those with escapes.
    pending: BytesMut,
    half_close: Option<HalfClose>,
    /// `None` for HTTP/2 and for a tunnel.
    scanner: Option<LengthScanner>,
    activity: Rc<Activity>,
}

impl ClientSocket {
    /// Reads until the protocol is known.
    pub(super) async fn open(mut stream: Box<dyn ByteStream>, activity: Rc<Activity>) -> io::Result<Self> {
        let mut first = BytesMut::with_capacity(FIRST_READ_BYTES);
        while first.len() < PREFACE.len() && PREFACE.starts_with(&first) {
            if stream.read_buf(&mut first).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let is_http2 = first.starts_with(PREFACE);
        activity.is_between_heads.set(is_http2);
        let scanner = (!is_http2).then(LengthScanner::default);
        let mut socket = Self { stream, pending: BytesMut::new(), half_close: None, scanner, activity };
        socket.pending = socket.scan(&first).unwrap_or(first);
        Ok(socket)
    }

    pub(super) const fn is_http1(&self) -> bool {
        self.scanner.is_some()
    }

    /// Whether the client may still be sending a request.
    pub(super) fn is_in_request(&self) -> bool {
        self.scanner.as_ref().is_some_and(|scanner| !scanner.is_between_requests())
    }

    /// The further bytes are not HTTP.
    pub(super) fn stop_scanning(&mut self) {
        self.scanner = None;
    }

    /// Takes note of new bytes. Returns their replacement if a request line needs escapes.
    fn scan(&mut self, new: &[u8]) -> Option<BytesMut> {
        self.activity.bytes_read.update(|bytes| bytes + new.len() as u64);
        let scanner = self.scanner.as_mut()?;
        let offsets = scanner.scan(new);
        self.activity.is_between_heads.set(!scanner.is_in_head());
        self.activity.first_ambiguous.set(scanner.first_ambiguous());
        (!offsets.is_empty()).then(|| escaped(new, &offsets))
    }

    /// Holds back the end of the client's bytes while it may wait for a response. hyper would drop the request.
    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let has_whole_body =
            self.scanner.as_ref().is_some_and(|it| it.is_between_requests() || it.is_in_head());
        if !has_whole_body || !self.activity.is_responding() {
            self.half_close = None;
            return Poll::Ready(Ok(()));
        }
        let half_close = self.half_close.get_or_insert_with(|| HalfClose::new(&self.activity));
        half_close.poll_left(&mut *self.stream, &self.activity, context)
    }

    fn note_write(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        self.activity.is_write_blocked.set(written.is_pending());
        if let Poll::Ready(Ok(count)) = written {
            self.activity.bytes_written.update(|bytes| bytes + count as u64);
        }
        written
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buffer.filled().len());
        if this.pending.is_empty() {
            ready!(Pin::new(&mut *this.stream).poll_read(context, buffer))?;
            if buffer.filled().len() == before {
                return this.poll_end(context);
            }
            let Some(escaped) = this.scan(&buffer.filled()[before..]) else { return Poll::Ready(Ok(())) };
            this.pending = escaped;
            buffer.set_filled(before);
        }
        let count = this.pending.len().min(buffer.remaining());
        buffer.put_slice(&this.pending[..count]);
        this.pending.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(count) = self.half_close.as_mut().and_then(|it| it.skip(bytes.len())) {
            return Poll::Ready(Ok(count));
        }
        let written = Pin::new(&mut *self.stream).poll_write(context, bytes);
        self.note_write(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length = || slices.iter().map(|slice| slice.len()).sum();
        if let Some(count) = self.half_close.as_mut().and_then(|it| it.skip(length())) {
            return Poll::Ready(Ok(count));
        }
        let written = Pin::new(&mut *self.stream).poll_write_vectored(context, slices);
        self.note_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut *self.stream).poll_flush(context);
        // TLS takes the last bytes of a response into its buffer, and blocks only here.
        self.activity.is_write_blocked.set(flushed.is_pending());
        if self.half_close.is_some() && !self.activity.is_responding() {
            // hyper can now read the end.
            self.half_close = None;
            context.waker().wake_by_ref();
        }
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(context)
    }
}

/// Percent-encodes the bytes at these ascending offsets.
#[cold]
fn escaped(bytes: &[u8], offsets: &[usize]) -> BytesMut {
    let (mut all, mut start) = (BytesMut::with_capacity(bytes.len() + 2 * offsets.len()), 0);
    for &offset in offsets {
        all.extend_from_slice(&bytes[start..offset]);
        all.extend_from_slice(percent_encode_byte(bytes[offset]).as_bytes());
        start = offset + 1;
    }
    all.extend_from_slice(&bytes[start..]);
    all
}
