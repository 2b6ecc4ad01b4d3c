//! [`SocketConfig`]: the limits of sockets, and the pages that may open them.

use std::time::Duration;

/// The limits of sockets, and the pages that may open them. It is data of actix-web, for all routes, a scope or a resource.
///
/// ```
/// use synod_app::prelude::*;
/// use synod_app::sockets::SocketConfig;
///
/// fn configure(app: App) -> App {
///     app.routes(|routes| {
///         routes.app_data(SocketConfig::default().messages_per_second(120));
///     })
/// }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct SocketConfig {
    pub(crate) message_bytes_max: usize,
    /// The time that one message takes from the client's rate.
    pub(crate) message_interval: Duration,
    pub(crate) queue_bytes_max: usize,
    pub(crate) node_queue_bytes_max: usize,
    /// In lower case.
    pub(crate) origins: Vec<String>,
}

impl Default for SocketConfig {
    fn default() -> Self {
        Self {
            message_bytes_max: 64 << 10,
            message_interval: Duration::from_secs(1) / 50,
            queue_bytes_max: 1 << 20,
            node_queue_bytes_max: 256 << 20,
            origins: Vec::new(),
        }
    }
}

impl SocketConfig {
    /// Maximum size of a client's message. A larger one closes the socket with 1009. Default 64 KiB.
    pub fn message_bytes_max(self, bytes: usize) -> Self {
        Self { message_bytes_max: bytes, ..self }
    }

    /// Maximum rate of a client's messages, which may come in bursts of one second. Further messages wait. Minimum 1, default 50.
    pub fn messages_per_second(self, messages: u32) -> Self {
        Self { message_interval: Duration::from_secs(1) / messages.max(1), ..self }
    }

    /// Maximum bytes that wait for one client, beside the largest message. More close the socket with 1013. Default 1 MiB.
    pub fn queue_bytes_max(self, bytes: usize) -> Self {
        Self { queue_bytes_max: bytes, ..self }
    }

    /// The budget for the queues of all sockets of a node. Once half of it is used, each queue's limit shrinks. Default 256 MiB.
    pub fn node_queue_bytes_max(self, bytes: usize) -> Self {
        Self { node_queue_bytes_max: bytes, ..self }
    }

    /// Also lets the pages of this origin open sockets, such as `https://app.example.com`. By default, only those of the socket's host may.
    pub fn allow_origin(mut self, origin: &str) -> Self {
        self.origins.push(origin.trim_end_matches('/').to_ascii_lowercase());
        self
    }
}
