//! A query without types. The HTTP API and the API gateway make it from the same parameters.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde_json::Value;
use synod_actors::actor::ActorSystem;
use synod_cluster::replicated::DEADLINE;
use synod_wire::JsonForm;
use tokio::time::{Instant, timeout_at};

use crate::features::indexes::fan_out::FanOut;
use crate::features::indexes::page::{IndexCount, IndexCursor, IndexEntry, IndexPage};
use crate::messages::gateway::AskJson;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{FoundEntries, IndexSelection, KeyBound};
use crate::naming::keys::json::{has_long_float, key_from_json, key_in_form};
use crate::naming::keys::parts::{KeyError, split_key};
use crate::routing::handle::Entities;
use crate::routing::hosted_declarations::HostedDeclarations;
use crate::routing::pools::Pools;

const DEFAULT_LIMIT: u32 = 100;
const DEADLINE_MAX: Duration = Duration::from_secs(365 * 86_400);

/// A query whose keys are JSON.
#[derive(Clone)]
#[must_use]
pub struct RawIndexQuery {
    system: ActorSystem,
    pub(super) selection: IndexSelection,
    /// The source of the caller's version of the index, and of the one that gave the cursor.
    pub(super) source: Option<u64>,
    cursor_source: Option<u64>,
    is_foreign: bool,
    pub(crate) allows_partial: bool,
    pub(crate) allows_any_order: bool,
    pub(super) deadline: Duration,
    /// The first argument that was refused.
    mistake: Option<IndexError>,
}

impl Entities {
    /// A query of an index in any pool.
    #[doc(hidden)]
    pub fn raw_index(&self, kind: &str, index: &str) -> RawIndexQuery {
        RawIndexQuery::new(self.system(), kind, index)
    }
}

impl RawIndexQuery {
    /// The names that [`RawIndexQuery::parameter`] takes.
    pub const PARAMETERS: [&str; 9] =
        ["prefix", "starts_with", "from", "to", "below", "order", "limit", "after", "allow_partial"];

    /// Reaches only a kind that is open to clients.
    pub fn for_outsider(self) -> Self {
        Self { is_foreign: true, ..self }
    }

    /// How long it may take.
    pub fn deadline(self, time: Duration) -> Self {
        Self { deadline: time.min(DEADLINE_MAX), ..self }
    }

    /// Adds one part to the prefix. The text is never read as JSON.
    pub fn part(mut self, text: &str) -> Self {
        self.extend_prefix(key_from_json(&text.into()));
        self
    }

    /// Applies a parameter of a URL. A key is the text of one part, or a JSON array of parts.
    pub fn parameter(mut self, name: &str, text: &str) -> Self {
        let key = || match text.starts_with('[').then(|| serde_json::from_str(text)) {
            Some(parts) => {
                key_from_json(&parts.map_err(|it| KeyError(format!("{name} is no JSON array: {it}")))?)
            }
            None => key_from_json(&text.into()),
        };
        match (name, text) {
            ("prefix", _) => self.extend_prefix(key()),
            ("starts_with", _) => self.selection.starts_with = Some(text.to_owned()),
            ("from", _) => {
                self.selection.start = Some(KeyBound { parts: self.checked(key()), is_included: true })
            }
            ("to" | "below", _) if self.selection.end.is_some() => {
                self.refuse("give `to` or `below`, not both")
            }
            ("to" | "below", _) => {
                self.selection.end = Some(KeyBound { parts: self.checked(key()), is_included: name == "to" })
            }
            ("order", "asc" | "desc") => self.selection.is_descending = text == "desc",
            ("order", "any") => self.allows_any_order = true,
            ("order", _) => self.refuse("the order is any, asc or desc"),
            ("allow_partial", "true" | "false") => self.allows_partial = text == "true",
            ("allow_partial", _) => self.refuse("allow_partial is true or false"),
            ("limit", _) => self.selection.limit = text.parse().unwrap_or_default(),
            ("after", _) => match text.parse() {
                Ok(cursor) => self.continue_at(Some(cursor)),
                Err(error) => self.mistake = Some(error),
            },
            _ => self.refuse(&format!("the parameters are {}", Self::PARAMETERS.join(", "))),
        }
        self
    }

    /// Runs the query.
    pub fn json_page(self) -> BoxFuture<'static, Result<IndexPage<Value>, IndexError>> {
        self.json_page_in(JsonForm::Loose)
    }

    /// The same for one form of JSON.
    pub fn json_page_in(self, form: JsonForm) -> BoxFuture<'static, Result<IndexPage<Value>, IndexError>> {
        let (pools, kind, source) =
            (Pools::of(&self.system), self.selection.kind.clone(), self.selection.index.clone());
        let page = self.page(|key| Ok(Bytes::copy_from_slice(key)));
        Box::pin(async move {
            let IndexPage { entries, next, is_partial } = page.await?;
            let mut keys: Vec<Bytes> = entries.iter().map(|it| it.key.clone()).collect();
            if keys.iter().any(|key| has_long_float(key))
                && let Some(pool) = pools.and_then(|it| it.known_of_kind(&kind))
            {
                keys = pool
                    .ask_json(0, AskJson { kind, source, form, values: keys.clone() })
                    .await
                    .unwrap_or(keys);
            }
            let mut page = IndexPage { entries: Vec::new(), next, is_partial };
            for (IndexEntry { id, .. }, key) in entries.into_iter().zip(keys) {
                page.entries.push(IndexEntry {
                    key: key_in_form(&key, form).map_err(|_| IndexError::MixedVersions)?,
                    id,
                });
            }
            Ok(page)
        })
    }

    pub(super) fn new(system: &ActorSystem, kind: &str, index: &str) -> Self {
        let (kind, index) = (kind.to_owned(), index.to_owned());
        let selection = IndexSelection { kind, index, limit: DEFAULT_LIMIT, ..IndexSelection::default() };
        Self {
            system: system.clone(),
            selection,
            source: None,
            cursor_source: None,
            is_foreign: false,
            allows_partial: false,
            allows_any_order: false,
            deadline: DEADLINE,
            mistake: None,
        }
    }

    pub(crate) fn of_selection(system: &ActorSystem, selection: IndexSelection) -> Self {
        Self { selection, ..Self::new(system, "", "") }
    }

    pub(crate) fn into_selection(self) -> Result<IndexSelection, IndexError> {
        self.selection.check_limits()?;
        self.mistake.map_or(Ok(self.selection), Err)
    }

    /// Fails as a listing of all its entries would at the first page, in any order.
    pub(crate) fn probe(mut self) -> BoxFuture<'static, Result<FoundEntries, IndexError>> {
        self.selection.limit = 1;
        self.allows_any_order = true;
        self.entries()
    }

    pub(super) fn continue_at(&mut self, cursor: Option<IndexCursor>) {
        let parts = cursor.as_ref().map(IndexCursor::split);
        self.selection.after = parts.map(|(entry, _)| Bytes::copy_from_slice(entry));
        self.cursor_source = parts.and_then(|(_, source)| source);
    }

    pub(super) fn extend_prefix(&mut self, parts: Result<Vec<u8>, KeyError>) {
        let parts = self.checked(parts);
        self.selection.prefix = [&self.selection.prefix[..], &parts[..]].concat().into();
    }

    /// After an error, the query fails when it runs.
    pub(super) fn checked(&mut self, key: Result<Vec<u8>, KeyError>) -> Bytes {
        key.inspect_err(|error| self.refuse(&error.0)).unwrap_or_default().into()
    }

    pub(crate) fn page<K: 'static>(
        self,
        read: fn(&[u8]) -> Result<K, KeyError>,
    ) -> BoxFuture<'static, Result<IndexPage<K>, IndexError>> {
        let (limit, found) = (self.selection.limit as usize, self.entries());
        let entry = move |entry: &Bytes| {
            let (key, id) = split_key(entry)?;
            Some(IndexEntry { key: read(key).ok()?, id: str::from_utf8(id).ok()?.to_owned() })
        };
        Box::pin(async move {
            let FoundEntries { entries: found, source, is_partial, .. } = found.await?;
            let next = (found.len() > limit).then(|| IndexCursor::new(&found[limit - 1], source));
            let entries: Option<_> = found.iter().take(limit).map(entry).collect();
            // The hosts read each key back, so this caller has another type for it.
            Ok(IndexPage { entries: entries.ok_or(IndexError::MixedVersions)?, next, is_partial })
        })
    }

    pub(super) fn count(mut self) -> BoxFuture<'static, Result<IndexCount, IndexError>> {
        self.selection.is_count = true;
        Box::pin(async move {
            self.entries().await.map(|it| IndexCount { entries: it.count, is_partial: it.is_partial })
        })
    }

    fn entries(self) -> BoxFuture<'static, Result<FoundEntries, IndexError>> {
        let Self { system, selection, mut source, cursor_source, is_foreign, deadline, mistake, .. } = self;
        let Self { allows_partial, allows_any_order, .. } = self;
        Box::pin(async move {
            mistake.map_or_else(|| selection.check_limits(), Err)?;
            let until = Instant::now() + deadline;
            let pool = timeout_at(until, async { Pools::of(&system)?.route(&selection.kind).await }).await;
            let unknown =
                || IndexError::Unavailable("no pool of shards is known that hosts its kind".to_owned());
            let pool = pool.ok().flatten().ok_or_else(unknown)?;
            // A trait has no body, but the caller's own program may host the kind.
            if source.is_none() && selection.version.is_some() {
                source = HostedDeclarations::index_source(&system, &selection.kind, &selection.index);
            }
            let fan_out =
                FanOut { pool: &pool, selection: &selection, is_foreign, allows_any_order, source, until };
            let found = fan_out.run().await?;
            if cursor_source.is_some() && cursor_source != found.source {
                let reason = "the cursor is from another version of the index: begin at the first page";
                return Err(IndexError::invalid(reason));
            }
            if found.is_partial && !allows_partial {
                return Err(IndexError::Incomplete { id: found.left_out });
            }
            Ok(found)
        })
    }

    fn refuse(&mut self, reason: &str) {
        self.mistake.get_or_insert_with(|| IndexError::invalid(reason));
    }
}
