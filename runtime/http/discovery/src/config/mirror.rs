//! This node's copy of the states of all documents. Each notification carries the whole state, so nothing is fetched after it.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt;
use tokio::sync::watch;

use crate::config::state::DocumentState;
use crate::config::store::{DOCUMENTS, DocumentStore};

#[derive(Default)]
pub(super) struct DocumentMirror {
    /// Whether the rows were read since this process started.
    pub(super) is_synced: bool,
    /// With deleted documents. `None` for a row that this build cannot decode.
    states: BTreeMap<String, Option<Arc<DocumentState>>>,
}

impl DocumentMirror {
    /// `None` while it is not known.
    pub(super) fn state(&self, name: &str) -> Option<Arc<DocumentState>> {
        self.states.get(name).cloned().unwrap_or_else(|| self.is_synced.then(Arc::default))
    }

    pub(super) fn revision(&self, name: &str) -> u64 {
        self.states.get(name).and_then(Option::as_ref).map_or(0, |state| state.revision)
    }

    /// Without deleted documents.
    pub(super) fn documents(&self) -> impl Iterator<Item = (&String, &Arc<DocumentState>)> {
        let known = self.states.iter().filter_map(|(name, state)| Some((name, state.as_ref()?)));
        known.filter(|(_, state)| state.newest().is_some())
    }

    /// Counts deleted documents too.
    pub(super) fn names(&self) -> usize {
        self.states.len()
    }
}

/// Keeps the mirror up to date until the node ends.
pub(super) async fn follow(store: DocumentStore, mirror: watch::Sender<DocumentMirror>) {
    let mut batches = store.states.follow(DOCUMENTS);
    while let Some(changes) = batches.next().await {
        mirror.send_modify(|mirror| {
            mirror.is_synced = true;
            for mut change in changes {
                let name = change.key.split_off(DOCUMENTS.len());
                match change.value {
                    Ok(Some(state)) => mirror.states.insert(name, Some(Arc::new(state))),
                    Ok(None) => mirror.states.remove(&name),
                    Err(error) => {
                        tracing::warn!(document = name, %error, "cannot follow a document: upgrade this node");
                        mirror.states.insert(name, None)
                    }
                };
            }
        });
    }
}
