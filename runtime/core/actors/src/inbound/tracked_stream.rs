//! A protocol's stream, such as a snapshot, that reports its progress. It delays large messages, which must not time out meanwhile.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use synod_transport::{BulkReceiver, LinkError};

use crate::actor::Core;
use crate::links::Session;

/// The stream, told to the large messages of its link with every piece.
pub(super) struct TrackedStream {
    pub(super) core: Arc<Core>,
    pub(super) session: Arc<Session>,
    pub(super) stream: Box<dyn BulkReceiver>,
}

impl BulkReceiver for TrackedStream {
    fn read(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, LinkError>> {
        async {
            let read = self.stream.read().await;
            self.session.arrivals.hear(self.core.now());
            read
        }
        .boxed()
    }
}
