//! A value that the first caller opens. If that caller gives up, the next one waits for the same attempt.
//!
//! Not a `OnceCell`, which would begin anew then: what a driver was asked for cannot be asked for twice.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::Mutex;

/// Something that is open, is being opened, or is not; clones are the same.
pub(super) struct Opening<T, E>(Arc<Mutex<OpeningStage<T, E>>>);

struct OpeningStage<T, E> {
    open: Option<T>,
    /// Kept here, and not by who waits for it.
    begun: Option<BoxFuture<'static, Result<T, E>>>,
}

impl<T: Clone, E> Opening<T, E> {
    /// What is open. If nothing is, that which was begun comes to its end, or `begin` does; after an error the next one begins anew.
    pub(super) async fn get(&self, begin: impl FnOnce() -> BoxFuture<'static, Result<T, E>>) -> Result<T, E> {
        let mut stage = self.0.lock().await;
        let OpeningStage { open, begun } = &mut *stage;
        if let Some(open) = open {
            return Ok(open.clone());
        }
        let opened = begun.get_or_insert_with(begin).await;
        *begun = None;
        *open = opened.as_ref().ok().cloned();
        opened
    }

    /// The value, if it is open. It waits while a caller opens it.
    pub(super) async fn opened(&self) -> Option<T> {
        self.0.lock().await.open.clone()
    }
}

impl<T, E> Default for Opening<T, E> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(OpeningStage { open: None, begun: None })))
    }
}

impl<T, E> Clone for Opening<T, E> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}
