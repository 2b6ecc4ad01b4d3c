//! The task that keeps one typed value in step with its document: it chooses a version, reads it, saves it, applies it and reports it.

use std::sync::Arc;
use std::time::Duration;

use synod::services::members::Cluster;
use synod::transport::PeerName;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::document::Document;
use crate::config::error::{DocumentError, one_line};
use crate::config::live::{ValueInForce, ValueState};
use crate::config::mirror::DocumentMirror;
use crate::config::reports::{ReaderReport, ReaderReports, RefusedVersion};
use crate::config::saved::{AppliedDocument, DocumentFile, FileContent};
use crate::config::state::{DocumentState, DocumentVersion};
use crate::config::store::DocumentStore;

/// The pause after the history could not be read, or the file could not be written.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Parses and validates a document.
pub(super) type ReadFunction<T> = Arc<dyn Fn(&Document) -> Result<T, String> + Send + Sync>;

pub(super) struct DocumentReader<T> {
    pub(super) node: PeerName,
    pub(super) cluster: Cluster,
    pub(super) store: DocumentStore,
    pub(super) reports: ReaderReports,
    pub(super) file: DocumentFile,
    pub(super) read: ReadFunction<T>,
    pub(super) default: Arc<T>,
    pub(super) value: watch::Sender<ValueInForce<T>>,
    pub(super) applied: AppliedDocument,
    /// What the file holds.
    pub(super) saved: Option<FileContent>,
    /// Whether the cluster or the file has said which version is in force, or that there is none.
    pub(super) is_decided: bool,
}

/// A version that the program can read, or its default.
struct ReadableVersion<T> {
    version: Option<(u64, Document)>,
    value: Arc<T>,
}

impl<T: Send + Sync + 'static> DocumentReader<T> {
    /// Applies the saved file. Another build of the program may have written it.
    pub(super) fn restore(&mut self) {
        if let Some((_, AppliedDocument { version, refused })) = self.saved.clone() {
            match version
                .map_or_else(|| Ok(self.default_value()), |(number, text)| self.try_read(number, &text))
            {
                Ok(readable) => {
                    self.applied = AppliedDocument { version: readable.version.clone(), refused };
                    self.is_decided = true;
                    self.publish(readable);
                }
                Err(refused) => self.applied.refused = Some(refused),
            }
        }
        self.report(None);
    }

    /// Follows the mirror and this node's zone until the node ends.
    pub(super) async fn run(mut self, mut mirror: watch::Receiver<DocumentMirror>) {
        let (mut views, mut done) = (self.cluster.views(), None);
        loop {
            let state = mirror.borrow_and_update().state(&self.file.name);
            let zone = views.borrow_and_update().members.get(&self.node).map(|member| member.zone.clone());
            let mut has_failed = false;
            if let Some(state) = state
                && let Some(target) = state.version_for(&self.file.name, self.node.as_str(), zone.as_deref())
            {
                // Not the revision alone: a recovery may use one again, and gives the file a new identity.
                let number = target.map(|version| version.info.number);
                let step = Some((state.clone(), number, self.cluster.identity()));
                if done != step {
                    has_failed = !self.apply(&state, target).await;
                    done = step.filter(|_| !has_failed);
                }
            }
            let is_open = tokio::select! {
                biased;
                changed = mirror.changed() => changed.is_ok(),
                changed = views.changed() => changed.is_ok(),
                () = sleep(RETRY_DELAY), if has_failed => true,
            };
            if !is_open {
                return;
            }
        }
    }

    /// Returns `false` if it has to be repeated.
    async fn apply(&mut self, state: &DocumentState, target: Option<&DocumentVersion>) -> bool {
        let (chosen, refused) = match target {
            None => (Ok(Some(self.default_value())), None),
            Some(version) if self.runs(version) => (Ok(None), None),
            Some(version) => match self.try_read(version.info.number, &version.document) {
                Ok(readable) => (Ok(Some(readable)), None),
                Err(refused) => (self.fallback(state, version).await, Some(refused)),
            },
        };
        let is_decided = chosen.is_ok();
        let chosen = chosen.ok().flatten().filter(|chosen| chosen.version != self.applied.version);
        if let Some(RefusedVersion { number, .. }) =
            refused.as_ref().filter(|_| refused != self.applied.refused)
        {
            // The reason may quote the document.
            tracing::warn!(node = %self.node, document = self.file.name, version = number, "refusing a version: `synod config status` says why");
        }
        self.applied.refused = refused;
        if let Some(chosen) = &chosen {
            self.applied.version.clone_from(&chosen.version);
        }
        self.is_decided |= is_decided;
        // First the disk: a restart must not bring back a version that the program has left.
        let is_to_save = self.is_decided && !self.keeps_file_for_roll_back(state);
        let unsaved = if is_to_save { self.save().await.err() } else { None };
        if let Some(chosen) = chosen {
            self.publish(chosen);
        }
        let is_saved = unsaved.is_none();
        self.report(unsaved);
        is_decided && is_saved
    }

    /// Whether the file has a version that only another build of the program can read.
    fn keeps_file_for_roll_back(&self, state: &DocumentState) -> bool {
        let saved = self.saved.as_ref().and_then(|(_, applied)| applied.version.as_ref());
        self.value_state() == ValueState::Unreadable
            && saved.is_some_and(|(number, _)| *number > state.last_deleted)
    }

    /// The default never stands in for a version that was refused.
    fn value_state(&self) -> ValueState {
        if self.applied.version.is_none() && self.applied.refused.is_some() {
            ValueState::Unreadable
        } else if self.is_decided {
            ValueState::Loaded
        } else {
            ValueState::Unknown
        }
    }

    /// What replaces the version in force after `target` was refused. `None` keeps it.
    ///
    /// A node that is new or was away takes the newest released version that it can read, as the other nodes did.
    async fn fallback(
        &self,
        state: &DocumentState,
        target: &DocumentVersion,
    ) -> Result<Option<ReadableVersion<T>>, DocumentError> {
        let in_force = self.applied.version.as_ref().map_or(0, |(number, _)| *number);
        let was_partial = in_force > target.info.number
            || state.history.iter().any(|it| it.number == in_force && !it.was_released);
        let is_aborted = target.info.was_released && was_partial;
        let newer_than = if is_aborted { 0 } else { in_force };
        for info in state.versions() {
            if info.was_released
                && info.number > newer_than
                && info.number < target.info.number
                && let Some(version) = self.store.version(&self.file.name, state, info.number).await?
                && let Ok(readable) = self.try_read(info.number, &version.document)
            {
                return Ok(Some(readable));
            }
        }
        Ok((in_force <= state.last_deleted).then(|| self.default_value()))
    }

    fn runs(&self, DocumentVersion { info, document }: &DocumentVersion) -> bool {
        self.applied.version.as_ref().is_some_and(|(number, text)| *number == info.number && text == document)
    }

    fn try_read(&self, number: u64, document: &Document) -> Result<ReadableVersion<T>, RefusedVersion> {
        match (self.read)(document) {
            Ok(value) => {
                Ok(ReadableVersion { version: Some((number, document.clone())), value: Arc::new(value) })
            }
            Err(reason) => Err(RefusedVersion { number, reason: one_line(&reason) }),
        }
    }

    fn default_value(&self) -> ReadableVersion<T> {
        ReadableVersion { version: None, value: self.default.clone() }
    }

    async fn save(&mut self) -> Result<(), String> {
        let content = (self.cluster.identity(), self.applied.clone());
        if self.saved.as_ref() != Some(&content) {
            // A write that fails may have replaced the file.
            self.saved = None;
            self.file.save(content.clone()).await.map_err(|error| error.to_string())?;
            self.saved = Some(content);
        }
        Ok(())
    }

    fn publish(&self, ReadableVersion { version, value }: ReadableVersion<T>) {
        let version = version.map(|(number, _)| number);
        tracing::info!(node = %self.node, document = self.file.name, version = version.unwrap_or(0), "applying a version");
        self.value.send_replace(ValueInForce { value, version, state: self.value_state() });
    }

    /// Tells the program whether it has a value, and then the other nodes.
    fn report(&self, unsaved: Option<String>) {
        let state = self.value_state();
        self.value.send_if_modified(|current| {
            let before = std::mem::replace(&mut current.state, state);
            (before == ValueState::Unreadable) != (state == ValueState::Unreadable)
        });
        let (version, refused) = (self.value.borrow().version, self.applied.refused.clone());
        self.reports.set(
            &self.file.name,
            ReaderReport { is_loaded: state == ValueState::Loaded, version, refused, unsaved },
        );
    }
}
