//! The interface of the connection that currently carries a session.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::contract::{BulkSender, FlushThread, LinkError};
use crate::lane::Lane;

/// One connection, as a session uses it.
pub(crate) trait Carrier: Send + Sync {
    /// The connection's number, never repeated within this process.
    fn number(&self) -> u64;

    /// As [`Link::remote_address`].
    fn remote_address(&self) -> Option<SocketAddr>;

    /// A lane that was empty has something to write.
    fn wake_writer(&self, lane: Lane);

    /// Writes on this thread what is to be written once `wake` has woken a lane's writer, if that is possible; else the writer does it.
    fn write_here(&self, _hand: FlushThread, wake: &dyn Fn()) {
        wake();
    }

    /// As [`Link::datagram`].
    fn datagram(&self, payload: Bytes) -> Result<(), LinkError>;

    /// As [`Link::max_datagram`].
    fn max_datagram(&self) -> usize;

    /// As [`Link::open_bulk`].
    fn open_bulk(&self, header: Bytes) -> BoxFuture<'static, Result<Box<dyn BulkSender>, LinkError>>;

    /// As [`Link::round_trip`].
    fn round_trip(&self) -> Duration;
}
