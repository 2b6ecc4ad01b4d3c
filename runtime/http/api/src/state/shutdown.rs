//! The signal that ends watches and connections when the gateway stops.

use tokio::sync::watch;

/// The end that says so. Dropping it says so too.
pub struct ShutdownSender {
    sender: watch::Sender<bool>,
}

/// The end that hears it.
#[derive(Clone)]
pub struct ShutdownSignal {
    receiver: watch::Receiver<bool>,
}

impl ShutdownSender {
    /// Nothing stops yet.
    #[expect(clippy::new_without_default, reason = "only the two ports create one")]
    pub fn new() -> Self {
        Self { sender: watch::Sender::new(false) }
    }

    /// An end that hears it.
    pub fn stopping(&self) -> ShutdownSignal {
        ShutdownSignal { receiver: self.sender.subscribe() }
    }

    /// Says so.
    pub fn begin(&self) {
        self.sender.send_replace(true);
    }
}

impl ShutdownSignal {
    /// Whether the gateway stops.
    pub(crate) fn has_begun(&self) -> bool {
        *self.receiver.borrow()
    }

    /// Completes when the gateway stops.
    pub async fn wait(&mut self) {
        // An error means that the other end is gone, and nobody serves without it.
        let _ = self.receiver.wait_for(|begun| *begun).await;
    }
}
