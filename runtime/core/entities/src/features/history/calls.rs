//! The calls by which a member reads the history of an entity and rebuilds its state, with their results.

use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;
use synod_actors::actor::EntityTarget;
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_wire::decode;
use synod_wire::error::{AskError, Cause};
use synod_wire::json::untyped::json_of;
use tokio::time::Instant;

use crate::features::history::layout::{EVENT, StoredEvent, number_and_sort};
use crate::features::history::requests::readable_event;
use crate::messages::history::{HistoryReply, HistoryRequest};
use crate::model::entity::Entity;
use crate::model::rebuild::event_of;
use crate::model::state_version::{ReadEventFn, untagged};
use crate::routing::handle::Entities;
use crate::routing::hosted_declarations::HostedDeclarations;

/// Some events of one entity, the oldest first.
#[derive(Debug)]
#[non_exhaustive]
pub struct HistoryPage {
    /// Maximum 1,000. There may be none although a page follows.
    pub events: Vec<RecordedEvent>,
    /// The `after` of the next page. `None` on the last one.
    pub next: Option<u64>,
}

/// An event in the history of an entity.
#[derive(Debug)]
pub struct RecordedEvent {
    /// The entity's first event has the number 1.
    pub number: u64,
    /// When its host handled the message, in milliseconds since 1970.
    pub time_ms: u64,
    /// The id of that message. `None` for a workflow's `change`.
    pub message: Option<String>,
    /// The [id](crate::model::principal::Principal::id) of its caller, if that signed in at the API gateway or the method takes `#[caller]`.
    pub caller: Option<String>,
    stored: Bytes,
    /// Empty if this node has the type of the event.
    readable: Bytes,
    read: Option<ReadEventFn>,
}

/// Whether a rebuild stores its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RebuildMode {
    /// It only reports the difference.
    DryRun,
    /// It replaces a state that differs.
    Write,
}

/// The result of a rebuild.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct RebuildReport {
    /// The number of the event after which the replay began. A fault from before it may remain.
    pub base: u64,
    /// The number of the entity's last event.
    pub last: u64,
    /// Whether the history gives another state than the entity had.
    pub differs: bool,
    /// The state that it had. Null if it does not differ, has more than 64 KiB, or cannot be read.
    pub before: Value,
    /// The same for the state that the history gives.
    pub after: Value,
}

/// Why a history was not read, or a state not rebuilt. Only after [`HistoryError::Ask`] may something have changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// The kind or the id breaks this rule.
    #[error("{0}")]
    Invalid(String),
    /// The program of the entity's host keeps no history of this kind.
    #[error(
        "the host keeps no history of {0:?}: check the spelling, or deploy Kinds::with_history on all hosts"
    )]
    NoHistory(String),
    /// This program cannot read an event, or cannot make the state from the history.
    #[error("{0}")]
    Refused(String),
    /// The request failed. You can repeat it.
    #[error("the request to the entity failed: {0}")]
    Ask(AskError),
}

impl RecordedEvent {
    /// The event, converted to the present version of the entity `E`.
    ///
    /// # Errors
    /// [`HistoryError::Refused`] if `E` cannot read it.
    pub fn event<E: Entity>(&self) -> Result<E::Event, HistoryError> {
        event_of::<E>(&self.stored).map_err(HistoryError::Refused)
    }

    /// The event as an export by this program shows it. One that it cannot read, or of over 64 KiB, has the form of `synod entities show`.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let own = self.read.and_then(|read| readable_event(read, &self.stored));
        json_of(own.as_ref().unwrap_or(&self.readable))
            .or_else(|_| json_of(untagged(&self.stored).1))
            .unwrap_or_default()
    }
}

impl Entities {
    /// The kept events of an entity of any pool whose numbers are above `after`.
    ///
    /// # Errors
    /// [`HistoryError`].
    #[boxed]
    pub async fn history(
        &self,
        kind: &str,
        id: &str,
        after: u64,
        limit: Duration,
    ) -> Result<HistoryPage, HistoryError> {
        let read = HostedDeclarations::event_reader(self.system(), kind);
        self.history_page((kind, id), after, read, limit).await
    }

    /// The same with the JSON that the entity's host makes. During a deploy, it may know more fields than this node.
    ///
    /// # Errors
    /// [`HistoryError`].
    #[doc(hidden)]
    #[boxed]
    pub async fn history_by_host(
        &self,
        kind: &str,
        id: &str,
        after: u64,
        limit: Duration,
    ) -> Result<HistoryPage, HistoryError> {
        self.history_page((kind, id), after, None, limit).await
    }

    async fn history_page(
        &self,
        (kind, id): (&str, &str),
        after: u64,
        read: Option<ReadEventFn>,
        limit: Duration,
    ) -> Result<HistoryPage, HistoryError> {
        let request = HistoryRequest::Read { after, has_types: read.is_some() };
        let reply = self.ask_about_history(kind, id, request, limit).await?;
        let HistoryReply::Rows(rows, has_more) = reply else { return Err(malformed()) };
        let mut page = HistoryPage { events: Vec::with_capacity(rows.len()), next: None };
        for (key, value, readable) in rows {
            let (number, sort) = number_and_sort(&key);
            page.next = has_more.then_some(number);
            if sort == EVENT {
                let StoredEvent { time_ms, message, caller, event: stored } =
                    decode::<StoredEvent>(&value, usize::MAX).map_err(|_| malformed())?;
                page.events.push(RecordedEvent { number, time_ms, message, caller, stored, readable, read });
            }
        }
        Ok(page)
    }

    /// Replays an entity's history from its last base, with the `apply` of its host. The entity serves meanwhile.
    ///
    /// Indexes, feeds and live reads follow a new state. Collections do not change, and nothing is sent.
    ///
    /// # Errors
    /// [`HistoryError`].
    #[boxed]
    pub async fn rebuild(
        &self,
        kind: &str,
        id: &str,
        mode: RebuildMode,
        limit: Duration,
    ) -> Result<RebuildReport, HistoryError> {
        let (began, mut from) = (Instant::now(), None);
        loop {
            let request = HistoryRequest::Rebuild { from, writes: mode == RebuildMode::Write };
            match self.ask_about_history(kind, id, request, limit.saturating_sub(began.elapsed())).await? {
                HistoryReply::Partial(cursor) => from = Some(cursor),
                HistoryReply::Rebuilt { base, last, differs, before, after } => {
                    let (before, after) =
                        (json_of(&before).unwrap_or_default(), json_of(&after).unwrap_or_default());
                    return Ok(RebuildReport { base, last, differs, before, after });
                }
                HistoryReply::Refused(reason) => return Err(HistoryError::Refused(reason)),
                HistoryReply::Rows(..) => return Err(malformed()),
            }
        }
    }

    async fn ask_about_history(
        &self,
        kind: &str,
        id: &str,
        request: HistoryRequest,
        limit: Duration,
    ) -> Result<HistoryReply, HistoryError> {
        let name = checked_name(kind, id).map_err(HistoryError::Invalid)?;
        let entity = EntityTarget::new(name.into(), Some(self.system().core.clone()));
        match entity.ask(request, limit).await {
            Err(error) if error.cause == Cause::Unsupported => Err(HistoryError::NoHistory(kind.to_owned())),
            reply => reply.map_err(HistoryError::Ask),
        }
    }
}

fn malformed() -> HistoryError {
    HistoryError::Ask(AskError::unknown(Cause::Decode))
}
