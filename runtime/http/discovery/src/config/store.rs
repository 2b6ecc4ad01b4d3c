//! Reads and writes the rows of documents: `documents/NAME` holds the state, and `history/NAME/VERSION` an earlier text.
//!
//! A writer copies a text into the history before the state lets go of it, and deletes texts only after the state has dropped them.
//! So a writer may die between any two steps. The next one deletes what it left.

use std::time::Duration;

use synod::Node;
use synod::services::ServiceError;
use synod::services::rows::{Rows, RowsError};
use tokio::time::Instant;

use crate::config::document::{Document, check_name};
use crate::config::error::DocumentError;
use crate::config::state::{DocumentState, DocumentVersion};

const SERVICE: &str = "synod-config";
pub(super) const DOCUMENTS: &str = "documents/";
/// After this time a writer that lost against others gives up.
const CONTENTION_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct DocumentStore {
    pub(super) states: Rows<DocumentState>,
    texts: Rows<Document>,
}

impl DocumentStore {
    pub(super) fn new(node: &Node) -> Result<Self, ServiceError> {
        Ok(Self { states: node.rows(SERVICE)?, texts: node.rows(SERVICE)? })
    }

    pub(super) async fn state(&self, name: &str) -> Result<DocumentState, DocumentError> {
        check_name(name)?;
        let state = self.states.get(&format!("{DOCUMENTS}{name}")).await;
        Ok(state.map_err(DocumentError::before_write)?.unwrap_or_default())
    }

    /// A version of `state`. `None` if it is not kept, or no longer.
    pub(super) async fn version(
        &self,
        name: &str,
        state: &DocumentState,
        number: u64,
    ) -> Result<Option<DocumentVersion>, DocumentError> {
        let Some(info) = state.history.iter().find(|info| info.number == number) else {
            return Ok(state.present().find(|version| version.info.number == number).cloned());
        };
        let text = self.texts.get(&text_key(name, number)).await.map_err(DocumentError::before_write)?;
        Ok(text.map(|document| DocumentVersion { info: info.clone(), document }))
    }

    /// Applies `change` atomically, and returns the states before and after it. After a conflict it runs again.
    pub(super) async fn update(
        &self,
        name: &str,
        mut change: impl FnMut(&mut DocumentState) -> Result<(), DocumentError>,
    ) -> Result<(DocumentState, DocumentState), DocumentError> {
        let until = Instant::now() + CONTENTION_TIMEOUT;
        // Each lost attempt means that another writer has finished, so there is no pause.
        while Instant::now() < until {
            let before = self.state(name).await?;
            let mut after = before.clone();
            change(&mut after)?;
            if after == before {
                return Ok((before, after));
            }
            after.revision += 1;
            self.archive(name, &before, &after).await.map_err(DocumentError::before_write)?;
            let replace = |present: Option<DocumentState>| {
                let is_unchanged = present.map_or(0, |state| state.revision) == before.revision;
                is_unchanged.then(|| Some(after.clone())).ok_or(())
            };
            let written = self.states.try_update(&format!("{DOCUMENTS}{name}"), replace).await;
            if written.map_err(DocumentError::of_write)?.is_ok() {
                return Ok((before, after));
            }
        }
        Err(DocumentError::not_executed(format!("other writers kept changing {name}")))
    }

    /// Deletes the texts that the document's state has dropped.
    pub(super) async fn collect_garbage(&self, name: &str) -> Result<(), RowsError> {
        let state = self.states.get(&format!("{DOCUMENTS}{name}")).await?.unwrap_or_default();
        let prefix = format!("history/{name}/");
        for key in self.texts.list(&prefix).await?.into_keys() {
            if key[prefix.len()..].parse().is_ok_and(|number| state.has_dropped(number)) {
                self.texts.update(&key, |_| None).await?;
            }
        }
        Ok(())
    }

    /// Copies the texts that move into the history. A number has one text forever, so writers that race write the same.
    async fn archive(
        &self,
        name: &str,
        before: &DocumentState,
        after: &DocumentState,
    ) -> Result<(), RowsError> {
        for DocumentVersion { info, document } in before.present() {
            if after.history.iter().any(|retired| retired.number == info.number) {
                self.texts.update(&text_key(name, info.number), |_| Some(document.clone())).await?;
            }
        }
        Ok(())
    }
}

fn text_key(name: &str, number: u64) -> String {
    format!("history/{name}/{number}")
}
