//! Gives the HTTP requests of one node that update the same row one queue, in which they share writes.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use synod_actors::actor::CallRules;
use synod_actors::overload::{CallLoad, FirstCall, RequestMark};
use synod_macros::boxed;

use crate::kv::{KvCause, KvError};
use crate::node::{Node, Service};
use crate::rows::update_attempts::{RowLock, UpdateAttempts};

/// The queues of one node.
pub(super) struct UpdateQueues {
    load: Arc<CallLoad>,
    by_key: Mutex<HashMap<String, Weak<RowLock>>>,
}

impl Service for UpdateQueues {}

impl UpdateQueues {
    pub(super) fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            // If two threads add one, both find the first.
            node.add_service(Arc::new(Self {
                load: CallLoad::new("a row of the map"),
                by_key: Mutex::default(),
            }));
            node.service().expect("it was added")
        })
    }

    /// Puts the update into its row's queue, if it belongs to an HTTP request that may write. Only a first call can be refused.
    #[boxed]
    pub(super) async fn enter(&self, update: &mut UpdateAttempts) -> Result<(), KvError> {
        // In a shared write, a request that may only read would have the rights of another one.
        if RequestMark::current().is_none() || CallRules::of_reader().is_some() {
            return Ok(());
        }
        let queue = self.lock_of(update.key());
        let mut turn = None;
        if let Some(call) = FirstCall::before_effect() {
            let waited = self.load.wait(Some(call), queue.clone().lock_owned()).await;
            turn = Some(waited.ok_or(KvError::not_executed(KvCause::Busy))?);
        }
        update.join(queue, turn);
        Ok(())
    }

    fn lock_of(&self, key: &str) -> Arc<RowLock> {
        let mut by_key = self.by_key.lock();
        if let Some(lock) = by_key.get(key).and_then(Weak::upgrade) {
            return lock;
        }
        // Only now and then, because it visits all keys.
        if by_key.len().is_power_of_two() {
            by_key.retain(|_, lock| lock.strong_count() > 0);
        }
        let lock = Arc::default();
        by_key.insert(key.to_owned(), Arc::downgrade(&lock));
        lock
    }
}
