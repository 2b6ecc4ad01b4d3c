//! The operations of [`ConfigCentre`] that change a document. Each is one atomic change of its state.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::error::Outcome;
use synod_macros::boxed;
use tokio::time::timeout;

use crate::config::centre::ConfigCentre;
use crate::config::document::{Document, RESERVED_PREFIX, check_name};
use crate::config::error::{DocumentError, one_line};
use crate::config::reports::survey;
use crate::config::rule::ReleaseRule;
use crate::config::state::{DocumentState, DocumentVersion, VersionInfo};

/// Maximum number of documents.
const DOCUMENTS_MAX: usize = 200;
/// Maximum number of names ever used. A deleted document keeps a row of about 100 bytes with its last number.
const NAMES_MAX: usize = 10_000;
/// Maximum size of a comment, in bytes.
const COMMENT_BYTES_MAX: usize = 256;
/// How long a write waits for this node's mirror to show it.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);

/// Author, comment, condition and rule of a new version.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct WriteOptions {
    author: String,
    comment: String,
    if_version: Option<u64>,
    rule: Option<ReleaseRule>,
}

/// A document after a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WriteReceipt {
    /// `false` if the document was as asked already.
    pub is_changed: bool,
    /// The newest version in force, or 0 if there is no document.
    pub version: u64,
    /// The rule of that version, if only some nodes get it.
    pub rule: Option<ReleaseRule>,
    /// The present members that the rule includes.
    pub reached: Vec<String>,
}

impl WriteOptions {
    /// An unconditional write for all nodes, without author and comment.
    pub fn new() -> Self {
        Self::default()
    }

    /// Who writes, for the history.
    pub fn author(self, author: &str) -> Self {
        Self { author: one_line(author), ..self }
    }

    /// Why, for the history: one line of at most 256 bytes.
    pub fn comment(self, comment: impl Into<String>) -> Self {
        Self { comment: comment.into(), ..self }
    }

    /// Writes only if this is the number of [`DocumentState::newest`]. 0 means that there is no document.
    pub fn if_version(self, version: u64) -> Self {
        Self { if_version: Some(version), ..self }
    }

    /// Releases the version only to these nodes. It replaces a partial release that is under way.
    pub fn only(self, rule: ReleaseRule) -> Self {
        Self { rule: Some(rule), ..self }
    }
}

impl ConfigCentre {
    /// Stores and releases a new version. A text that the same nodes have already gives no new version.
    ///
    /// # Errors
    /// [`DocumentError`]. A release to all nodes is refused while a partial one is under way.
    #[boxed]
    pub async fn put(
        &self,
        name: &str,
        document: Document,
        options: WriteOptions,
    ) -> Result<WriteReceipt, DocumentError> {
        let WriteOptions { author, comment, if_version, rule } = options;
        let document = self.check(name, document, &comment).await?;
        let rule = match rule {
            Some(rule) => Some(self.resolve(name, rule).await?),
            None => None,
        };
        // The limits are counted in the mirror.
        self.synced().await?;
        let time_ms = u64::try_from(self.system.env().clock.wall().as_millis()).unwrap_or(u64::MAX);
        let bytes = document.text().len();
        let info = VersionInfo { number: 0, author, time_ms, comment, bytes, was_released: false };
        let version = DocumentVersion { info, document };
        self.write(name, if_version, |state| {
            self.check_room(name, state)?;
            state.put(version.clone(), rule.clone())
        })
        .await
    }

    /// Stores the text of an earlier version as a new one. `None` stands for [`DocumentState::previous_release`].
    ///
    /// # Errors
    /// As [`ConfigCentre::put`]. [`DocumentError::Conflict`] also if another writer changes the document meanwhile.
    #[boxed]
    pub async fn rollback(
        &self,
        name: &str,
        to: Option<u64>,
        mut options: WriteOptions,
    ) -> Result<WriteReceipt, DocumentError> {
        let state = self.state(name).await?;
        let newest = state.newest().ok_or_else(|| DocumentError::absent(name))?.info.number;
        state.check_release(options.rule.as_ref())?;
        let none = || DocumentError::NotFound(format!("the history of {name} has no earlier release"));
        let to = to.or(state.previous_release().map(|info| info.number)).ok_or_else(none)?;
        let document = self.version(name, Some(to)).await?.document;
        // Each text of this release has passed the check, so one that the check changes could change its meaning too.
        if self.check(name, document.clone(), &options.comment).await? != document {
            return Err(DocumentError::Invalid(format!(
                "version {to} was written for the rules of an earlier release: review its text, and store it as a new version"
            )));
        }
        if options.comment.is_empty() {
            options.comment = format!("rollback to version {to}");
        }
        options.if_version.get_or_insert(newest);
        self.put(name, document, options).await
    }

    /// Adds nodes to the partial release. `if_version` is the condition of [`WriteOptions::if_version`], here and below.
    ///
    /// # Errors
    /// [`DocumentError`], also without a partial release, and for a smaller share than it has.
    #[boxed]
    pub async fn widen(
        &self,
        name: &str,
        more: ReleaseRule,
        if_version: Option<u64>,
    ) -> Result<WriteReceipt, DocumentError> {
        let more = self.resolve(name, more).await?;
        self.write(name, if_version, |state| existing(name, state)?.widen(&more)).await
    }

    /// Releases the partly released version to all nodes.
    ///
    /// # Errors
    /// [`DocumentError`], also without a partial release.
    #[boxed]
    pub async fn complete(&self, name: &str, if_version: Option<u64>) -> Result<WriteReceipt, DocumentError> {
        self.write(name, if_version, |state| existing(name, state)?.complete()).await
    }

    /// Withdraws the partly released version. Its nodes return to the released one. If there is none, the document is deleted.
    ///
    /// # Errors
    /// [`DocumentError`], also without a partial release.
    #[boxed]
    pub async fn abort(&self, name: &str, if_version: Option<u64>) -> Result<WriteReceipt, DocumentError> {
        self.write(name, if_version, |state| existing(name, state)?.abort()).await
    }

    /// Deletes a document with its history. Programs return to their defaults. Without a document it changes nothing.
    ///
    /// # Errors
    /// [`DocumentError`].
    #[boxed]
    pub async fn delete(&self, name: &str, if_version: Option<u64>) -> Result<WriteReceipt, DocumentError> {
        self.write(name, if_version, |state| {
            state.delete();
            Ok(())
        })
        .await
    }

    async fn write(
        &self,
        name: &str,
        if_version: Option<u64>,
        mut change: impl FnMut(&mut DocumentState) -> Result<(), DocumentError>,
    ) -> Result<WriteReceipt, DocumentError> {
        let newest = |state: &DocumentState| state.newest().map_or(0, |version| version.info.number);
        let conditional = |state: &mut DocumentState| match (if_version, newest(state)) {
            (Some(expected), present) if expected != present => {
                Err(DocumentError::Conflict { expected, present })
            }
            _ => change(state),
        };
        check_name(name)?;
        let updated = self.store.update(name, conditional).await;
        self.clean_up(name, updated.as_ref().ok().map(|(_, after)| after)).await?;
        let (before, after) = updated?;
        let (is_changed, version) = (after.revision != before.revision, newest(&after));
        let rule = after.partial.map(|partial| partial.rule);
        if is_changed {
            tracing::info!(node = %self.system.name(), document = name, version, "changed a document");
            let _late = timeout(MIRROR_TIMEOUT, self.passed(name, before.revision)).await;
        }
        let (view, mut reached) = (self.cluster.view(), Vec::new());
        for (node, member) in view.present() {
            let is_included =
                rule.as_ref().and_then(|it| it.includes(name, node.as_str(), Some(&member.zone)));
            reached.extend((is_included == Some(true)).then(|| node.to_string()));
        }
        Ok(WriteReceipt { is_changed, version, rule, reached })
    }

    /// Deletes dropped texts, also after a failed write. It waits only after a deletion, which no further write may follow.
    async fn clean_up(&self, name: &str, after: Option<&DocumentState>) -> Result<(), DocumentError> {
        if after.is_some_and(|state| state.newest().is_none()) {
            return self.store.collect_garbage(name).await.map_err(|error| DocumentError::Unavailable {
                reason: format!("{name} is deleted, but old texts may remain, so delete it again: {error}"),
                outcome: Outcome::Unknown,
            });
        }
        let (store, name) = (self.store.clone(), name.to_owned());
        self.cluster.spawn_task(async move {
            if let Err(error) = store.collect_garbage(&name).await {
                tracing::debug!(document = name, %error, "leaving old texts to the next write");
            }
        });
        Ok(())
    }

    /// Gives the document to store.
    async fn check(&self, name: &str, document: Document, comment: &str) -> Result<Document, DocumentError> {
        check_name(name)?;
        document.check()?;
        if comment.len() > COMMENT_BYTES_MAX || comment.contains(char::is_control) {
            let rule = format!(
                "a comment is one line of at most {COMMENT_BYTES_MAX} bytes, without control characters"
            );
            return Err(DocumentError::Invalid(rule));
        }
        let check = self.checks.lock().get(name).cloned();
        match check {
            Some(check) => check(&document).await.map_err(|reason| DocumentError::Invalid(one_line(&reason))),
            None if name.starts_with(RESERVED_PREFIX) => Err(DocumentError::Invalid(format!(
                "names that begin with {RESERVED_PREFIX} belong to features, and this node runs none that reads {name}"
            ))),
            None => Ok(document),
        }
    }

    /// Writers that create documents at the same moment may each take the last place. Features always have room.
    fn check_room(&self, name: &str, state: &DocumentState) -> Result<(), DocumentError> {
        let mirror = self.mirror.borrow();
        if state.newest().is_some() || name.starts_with(RESERVED_PREFIX) {
            Ok(())
        } else if mirror.documents().count() >= DOCUMENTS_MAX {
            Err(DocumentError::Limit(format!("the cluster has {DOCUMENTS_MAX} documents: delete one first")))
        } else if state.revision == 0 && mirror.names() >= NAMES_MAX {
            Err(DocumentError::Limit(format!("{NAMES_MAX} names of documents were used: take a deleted one")))
        } else {
            Ok(())
        }
    }

    /// Checks a rule, and turns its share into nodes. Only nodes that read the document can try a version, so they count if there are any.
    async fn resolve(&self, name: &str, rule: ReleaseRule) -> Result<ReleaseRule, DocumentError> {
        check_name(name)?;
        let view = self.cluster.view();
        let mut candidates: Vec<String> = view.present().map(|(node, _)| node.to_string()).collect();
        if candidates.is_empty() {
            return Err(DocumentError::not_executed("this node has not read the list of members yet"));
        }
        rule.check(&view)?;
        if rule.has_share() {
            let answers = survey(&self.system, &view, name).await;
            if answers.values().any(Option::is_some) {
                candidates.retain(|node| answers.get(node).is_some_and(Option::is_some));
            }
        }
        Ok(rule.among(name, &candidates))
    }
}

fn existing<'a>(name: &str, state: &'a mut DocumentState) -> Result<&'a mut DocumentState, DocumentError> {
    if state.newest().is_some() { Ok(state) } else { Err(DocumentError::absent(name)) }
}
