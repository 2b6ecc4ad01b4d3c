//! Loopback ports for servers whose addresses must be known before they start, or survive a restart.
//!
//! Other servers listen on port 0.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::until;

/// The blocks end below synod's default ports, those that its commands choose, and those of outgoing connections.
const FIRST: u16 = 1_100;
const BLOCKS: u16 = 59;
const BLOCK_SIZE: u16 = 100;

/// 99 consecutive ports, for TCP and UDP. No other test of any process gets them until this value is dropped.
#[derive(Debug)]
pub struct Ports {
    first: u16,
    /// Listens on the last port of the block. The kernel releases this lock however the process ends.
    _lock: TcpListener,
}

impl Ports {
    /// Takes a block in which no port is in use. Waits if there is none.
    pub fn reserve() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let next = |_| Self::lock(FIRST + NEXT.fetch_add(1, Ordering::Relaxed) % BLOCKS * BLOCK_SIZE);
        until("a block of ports is free", || (0..BLOCKS).find_map(next))
    }

    /// The port with this index, counted from 0.
    pub fn port(&self, index: usize) -> u16 {
        assert!(index < usize::from(BLOCK_SIZE - 1), "a block has no port {index}");
        self.first + index as u16
    }

    /// That port on 127.0.0.1.
    pub fn address(&self, index: usize) -> SocketAddr {
        loopback(self.port(index))
    }

    fn lock(first: u16) -> Option<Self> {
        let last = first + BLOCK_SIZE - 1;
        let lock = TcpListener::bind(loopback(last)).ok()?;
        let is_free = |address| TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok();
        (first..last).map(loopback).all(is_free).then_some(Self { first, _lock: lock })
    }
}

/// The address of a UDP socket that never answers, for a peer that is absent.
pub fn silent_address() -> String {
    static SOCKET: LazyLock<UdpSocket> = LazyLock::new(|| UdpSocket::bind(loopback(0)).unwrap());
    SOCKET.local_addr().unwrap().to_string()
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
