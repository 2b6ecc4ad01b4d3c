//! The operating system's socket, with fewer calls to it than quinn's own makes.
//!
//! Most wakes bring one datagram. To learn that there is no second one costs as much again as to receive the first, and the kernel has
//! already said so by filling only part of what it was given. And who waits to be told when a socket can be written is told after each
//! datagram that leaves: here somebody waits for that only while the socket is full.

use std::io::{self, ErrorKind, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use quinn::udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::quic::platform::readiness::{Readiness, watch};
use crate::quic::platform::task::Turn;

/// A socket that is watched for what arrives.
#[derive(Debug)]
pub(crate) struct OsSocket {
    socket: UdpSocket,
    pub(crate) readiness: Arc<Readiness>,
    state: UdpSocketState,
    /// Whether it refused a datagram, and nobody was told since that it takes more.
    full: AtomicBool,
}

/// Waits until a socket that was full can be written.
#[derive(Debug)]
struct WritablePoller {
    socket: Arc<OsSocket>,
    /// While somebody waits.
    watched: Option<AsyncFd<UdpSocket>>,
}

impl OsSocket {
    /// Sets the socket up; within the runtime that is to watch it.
    pub(crate) fn new(socket: UdpSocket, turn: Turn) -> io::Result<Self> {
        let state = UdpSocketState::new((&socket).into())?;
        let readiness = Readiness::new(socket.try_clone()?, turn)?;
        Ok(Self { socket, readiness, state, full: AtomicBool::new(false) })
    }
}

impl Drop for OsSocket {
    fn drop(&mut self) {
        self.readiness.close();
    }
}

impl AsyncUdpSocket for OsSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(WritablePoller { socket: self, watched: None })
    }

    fn try_send(&self, transmit: &Transmit) -> io::Result<()> {
        let sent = self.state.send((&self.socket).into(), transmit);
        if sent.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
            self.full.store(true, Ordering::Relaxed);
        }
        sent
    }

    fn poll_recv(
        &self,
        task: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let most = buffers.len().min(BATCH_SIZE);
        loop {
            ready!(self.readiness.poll(task))?;
            match self.state.recv((&self.socket).into(), buffers, metas) {
                Ok(count) => {
                    let bytes = metas[..count].iter().map(|meta| meta.len).sum();
                    self.readiness.has_read(bytes, count == most);
                    return Poll::Ready(Ok(count));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // About a datagram that left, if about any; the endpoint would end with it. The others have their turn first.
                Err(_) => {
                    self.readiness.has_read(0, true);
                    task.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.state.max_gso_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.state.gro_segments()
    }

    fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }
}

impl UdpPoller for WritablePoller {
    fn poll_writable(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.socket.full.load(Ordering::Relaxed) {
            return Poll::Ready(Ok(()));
        }
        let watched = match self.watched.take() {
            Some(watched) => Ok(watched),
            // The kernel watches a descriptor once; a second one of the same socket is watched apart.
            None => self.socket.socket.try_clone().and_then(|socket| watch(socket, Interest::WRITABLE)),
        };
        let Ok(watched) = watched else {
            // There are too many open files. The connection would end with an error: it tries to send again instead.
            self.socket.full.store(false, Ordering::Relaxed);
            task.waker().wake_by_ref();
            return Poll::Pending;
        };
        match watched.poll_write_ready(task) {
            Poll::Ready(ready) => {
                self.socket.full.store(false, Ordering::Relaxed);
                Poll::Ready(ready.map(drop))
            }
            Poll::Pending => {
                self.watched = Some(watched);
                Poll::Pending
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test]
    async fn an_answer_that_nobody_listens_there_does_not_end_it() {
        let own = UdpSocket::bind("127.0.0.1:0").unwrap();
        let absent = UdpSocket::bind("127.0.0.1:0").unwrap();
        let (address, there) = (own.local_addr().unwrap(), absent.local_addr().unwrap());
        // A connected socket is told of such answers.
        own.connect(there).unwrap();
        own.set_nonblocking(true).unwrap();
        drop(absent);
        own.send(b"anybody?").unwrap();
        let late = UdpSocket::bind(there).unwrap();
        late.send_to(b"now there is", address).unwrap();
        let socket = OsSocket::new(own, Turn::default()).unwrap();
        let (mut buffer, mut metas) = ([0; 64], [RecvMeta::default()]);
        let count = poll_fn(|task| socket.poll_recv(task, &mut [IoSliceMut::new(&mut buffer)], &mut metas));
        assert_eq!(count.await.unwrap(), 1);
        assert_eq!(&buffer[..metas[0].len], b"now there is");
    }
}
