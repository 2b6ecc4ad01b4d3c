//! Opens and drains a port behind a load balancer, so that a restart of the node fails no request.
//!
//! A balancer can pass a request to another node if its connection is refused. It cannot repeat a `POST` that it has sent. So a port
//! refuses connections while it cannot answer, and closes none on which a request may be on its way.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};
use synod::telemetry::Gauge;
use synod_macros::boxed;
use tokio::time::{sleep, timeout};

/// The kernel takes no more of a response while so many bytes of it are unsent. Its own limit is 4 MiB, which no budget counts.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 16 << 10;
/// Time for the handshakes that have begun, and for the server to accept those connections.
pub(crate) const HANDSHAKE_TIME: Duration = Duration::from_millis(100);
/// With the files of `deploy`, nginx begins no request on a connection that is older.
pub(crate) const REUSE_TIME: Duration = Duration::from_secs(2);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The time between a port's last new connection and the stop of its server. Clones share their state.
#[derive(Clone, Default)]
pub struct PortDrain(Arc<AtomicBool>);

/// Binds a non-blocking socket, which refuses connections until [`listen`].
///
/// # Errors
/// The address is not free, or not one of this machine.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    // Accepted connections inherit it.
    #[cfg(target_os = "linux")]
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// Lets up to `backlog` connections wait to be accepted.
///
/// # Errors
/// Another socket has begun to listen on the address since [`bind`].
pub fn listen(listener: &TcpListener, backlog: i32) -> io::Result<()> {
    SockRef::from(listener).listen(backlog)
}

/// Refuses further connections, on Linux 5.7 and later. Elsewhere it does nothing.
///
/// Closing the listener would reset the connections that wait to be accepted, and a shutdown would also fail the server's `accept`.
/// So it binds the listener to an interface that does not exist.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux takes such an index"))]
pub fn refuse_connections(listener: &SockRef<'_>) {
    #[cfg(target_os = "linux")]
    if let Err(error) = listener.bind_device_by_index_v4(std::num::NonZeroU32::new(i32::MAX.unsigned_abs())) {
        tracing::debug!(%error, "the port accepts connections until its server stops");
    }
}

impl PortDrain {
    /// Whether a response should close its connection.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Waits until clients have closed the connections that `open` counts, or no longer reuse them. Call [`refuse_connections`] first.
    #[boxed]
    pub async fn run(&self, open: &Gauge) {
        self.0.store(true, Ordering::Relaxed);
        sleep(HANDSHAKE_TIME).await;
        let closed = async {
            while open.get() > 0 {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _some_stay_open = timeout(REUSE_TIME, closed).await;
    }
}
