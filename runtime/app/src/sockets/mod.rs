//! WebSockets whose messages go to an actor. It needs the cargo feature `ws`.
//!
//! A route takes an [`Upgrade`], and gives it the actor for this connection. The actor gets the client's messages as typed JSON, one at a
//! time, and answers through its [`Socket`]. The actor and the socket end together.
//!
//! ```
//! use synod_app::prelude::*;
//! use synod_app::sockets::{Socket, SocketResponse, Upgrade};
//!
//! #[derive(Clone)]
//! struct Adder {
//!     total: u64,
//!     socket: Socket,
//! }
//!
//! #[actor("adder")]
//! impl Adder {
//!     pub fn add(&mut self, number: u32) {
//!         self.total += u64::from(number);
//!         self.socket.send(&json!({ "total": self.total }));
//!     }
//! }
//!
//! async fn connect(upgrade: Upgrade) -> HttpResult<SocketResponse> {
//!     let adder = Adder { total: 0, socket: upgrade.socket() };
//!     upgrade.accept(adder, AdderRef::add).await
//! }
//!
//! fn app() -> App {
//!     App::new("adder").get("/add", connect)
//! }
//! ```
//!
//! The manual's page "Sockets" lists the limits and the close codes.

mod channel;
mod channel_error;
mod channel_hub;
mod channel_members;
mod close;
mod codec;
mod config;
mod connection;
#[cfg(test)]
mod echo_tests;
mod frame;
mod handshake;
mod presence;
mod queue;
mod read_table;
mod reader;
mod reads;
mod receiver;
mod response;
mod resume_cursors;
#[cfg(feature = "sim")]
mod sim_socket;
mod socket;
mod statistics;
mod upgrade;

pub use channel::Channel;
pub use channel_error::ChannelError;
pub use config::SocketConfig;
pub use receiver::ReceiveAnswer;
pub use response::SocketResponse;
#[cfg(feature = "sim")]
pub use sim_socket::{SimSocket, SimSocketEnd};
pub use socket::Socket;
pub use upgrade::Upgrade;
