//! The limits on the calls that workflows run at once on one host.

use std::sync::Arc;

use synod_protocols::vec_map::VecMap;
use tokio::sync::Semaphore;

use crate::services::entities::kinds::Kinds;

pub(crate) struct CallPermits {
    by_kind: VecMap<String, Arc<Semaphore>>,
    /// For a kind that the program does not have, and whose workflows therefore pause.
    none: Arc<Semaphore>,
}

impl CallPermits {
    pub(crate) fn new(kinds: &Kinds) -> Self {
        let permits = |kind: &str| Arc::new(Semaphore::new(kinds.workflows(kind).options.calls_max));
        let by_kind = kinds.names().map(|kind| (kind.to_owned(), permits(kind))).collect();
        Self { by_kind, none: Arc::new(Semaphore::new(0)) }
    }

    pub(crate) fn of(&self, kind: &str) -> &Arc<Semaphore> {
        self.by_kind.lookup(kind).unwrap_or(&self.none)
    }
}
