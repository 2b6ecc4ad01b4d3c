//! The transport over QUIC (RFC 9000) with mutual TLS 1.3: quinn and rustls, configured by us.
//!
//! Each direction of a lane is one unidirectional stream of each connection, opened once, that begins with the lane's number; a goodbye
//! begins with 0x11, the stream of acknowledgements with 0x12. Bidirectional streams are bulk. A connection begins with the exchange in
//! `hello`, then the two ends settle which session it carries.
//!
//! `tls` and `settings` make the configurations, and `connect` opens connections. `session_negotiation`, `connection` and `lane_io` run
//! them, `link_table` lists them, and `shutdown` closes them. `platform` has the socket and the task runtimes.

mod bulk;
mod close_codes;
mod connect;
mod connection;
mod endpoint;
mod goodbye;
mod handshake_limiter;
mod hello;
mod lane_io;
mod link;
mod link_table;
mod platform;
mod session_negotiation;
mod settings;
mod shared_state;
mod shutdown;
mod tls;

pub(crate) use endpoint::Parts;
pub use endpoint::QuicTransport;
pub(crate) use hello::{Hello, VERSION};
pub(crate) use platform::environment::{Environment, Tasks, TlsEnvironment};
pub(crate) use platform::local_runtime::LocalRuntime;
pub use tls::verify::acceptable;
