//! A query without types. The HTTP API and the API gateway make it from the same parameters.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::Value;
use synod_actors::actor::{ActorSystem, number_of};
use synod_cluster::replicated::DEADLINE;
use synod_wire::JsonForm;

use crate::features::indexes::page::IndexCursor;
use crate::features::indexes::result::{JsonShape, QueryResult};
use crate::features::indexes::spec::QuerySpec;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{ColumnMessage, Grouping, IndexSelection, KeyBound};
use crate::naming::keys::json::key_from_json;
use crate::naming::keys::parts::KeyError;
use crate::routing::handle::Entities;

const DEFAULT_LIMIT: u32 = 100;
const DEADLINE_MAX: Duration = Duration::from_secs(365 * 86_400);

/// A query whose keys are JSON.
#[derive(Clone)]
#[must_use]
pub struct RawIndexQuery {
    pub(crate) system: ActorSystem,
    pub(crate) spec: QuerySpec,
    /// The first argument that was refused.
    pub(crate) mistake: Option<IndexError>,
}

/// What a query without types gives in place of its entries. A group is one part of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Aggregate {
    Count,
    Sum,
    Counts,
    Sums,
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
    pub const PARAMETERS: [&str; 10] =
        ["prefix", "starts_with", "from", "to", "below", "order", "limit", "after", "until", "allow_partial"];

    /// Reaches only a kind that is open to clients.
    pub const fn for_outsider(mut self) -> Self {
        self.spec.is_foreign = true;
        self
    }

    /// How long it may take.
    pub fn deadline(mut self, time: Duration) -> Self {
        self.spec.deadline = time.min(DEADLINE_MAX);
        self
    }

    /// Names the placement key of a placed index. It is no parameter, so that no client of a route can choose it unasked.
    pub fn within(mut self, placement_key: &str) -> Self {
        self.spec.selection.within = Some(placement_key.to_owned());
        self
    }

    /// Adds the answer to an encoded message to each entry.
    pub fn columns(mut self, message: &str, body: Bytes) -> Self {
        self.spec.columns =
            Some(ColumnMessage { message: number_of(message), body, json: None, is_shown: false });
        self
    }

    /// Gives totals in place of the entries.
    pub const fn aggregate(mut self, aggregate: Aggregate) -> Self {
        self.spec.selection.is_count = matches!(aggregate, Aggregate::Count);
        self.spec.selection.grouping = match aggregate {
            Aggregate::Count => None,
            Aggregate::Sum => Some(Grouping { parts: 0, has_sum: true }),
            Aggregate::Counts => Some(Grouping { parts: 1, has_sum: false }),
            Aggregate::Sums => Some(Grouping { parts: 1, has_sum: true }),
        };
        self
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
            ("starts_with", _) => self.spec.selection.starts_with = Some(text.to_owned()),
            ("from", _) => {
                self.spec.selection.start = Some(KeyBound { parts: self.checked(key()), is_included: true })
            }
            ("to" | "below", _) if self.spec.selection.end.is_some() => {
                self.refuse("give `to` or `below`, not both")
            }
            ("to" | "below", _) => {
                self.spec.selection.end =
                    Some(KeyBound { parts: self.checked(key()), is_included: name == "to" })
            }
            ("order", "asc" | "desc") => self.spec.selection.is_descending = text == "desc",
            ("order", "any") => self.spec.allows_any_order = true,
            ("order", _) => self.refuse("the order is any, asc or desc"),
            ("allow_partial", "true" | "false") => self.spec.allows_partial = text == "true",
            ("allow_partial", _) => self.refuse("allow_partial is true or false"),
            ("limit", _) => self.spec.selection.limit = text.parse().unwrap_or_default(),
            ("after", _) => match text.parse() {
                Ok(cursor) => self.continue_at(Some(cursor)),
                Err(error) => self.mistake = Some(error),
            },
            ("until", _) => match text.parse() {
                Ok(cursor) => self.end_at(Some(cursor)),
                Err(error) => self.mistake = Some(error),
            },
            _ => self.refuse(&format!("the parameters are {}", Self::PARAMETERS.join(", "))),
        }
        self
    }

    /// Runs the query, and gives its result in this form of JSON.
    pub fn json(mut self, form: JsonForm) -> BoxFuture<'static, Result<Value, IndexError>> {
        self.spec.columns.iter_mut().for_each(|it| it.json = Some(form));
        Box::pin(async move {
            let shape = JsonShape { form, has_results: true };
            self.run().await?.into_json(&self.system, &self.spec.selection, shape).await
        })
    }

    pub(super) fn new(system: &ActorSystem, kind: &str, index: &str) -> Self {
        let (kind, index) = (kind.to_owned(), index.to_owned());
        Self::of_selection(
            system,
            IndexSelection { kind, index, limit: DEFAULT_LIMIT, ..IndexSelection::default() },
        )
    }

    pub(crate) fn of_selection(system: &ActorSystem, selection: IndexSelection) -> Self {
        let spec = QuerySpec { selection, deadline: DEADLINE, ..QuerySpec::default() };
        Self { system: system.clone(), spec, mistake: None }
    }

    pub(crate) fn into_selection(self) -> Result<IndexSelection, IndexError> {
        self.spec.selection.check_limits()?;
        self.mistake.map_or(Ok(self.spec.selection), Err)
    }

    /// Fails as a listing of all its entries would at the first page, in any order.
    pub(crate) async fn probe(mut self) -> Result<(), IndexError> {
        self.spec.selection.limit = 1;
        self.spec.allows_any_order = true;
        self.run().await.map(drop)
    }

    pub(crate) fn run(&self) -> BoxFuture<'_, Result<QueryResult, IndexError>> {
        Box::pin(async move {
            self.mistake.clone().map_or(Ok(()), Err)?;
            self.spec.run(&self.system, None).await
        })
    }

    pub(super) fn into_result(self) -> BoxFuture<'static, Result<QueryResult, IndexError>> {
        Box::pin(async move { self.run().await })
    }

    pub(super) fn continue_at(&mut self, cursor: Option<IndexCursor>) {
        (self.spec.selection.after, self.spec.cursor_tags[0]) = parts_of(cursor);
    }

    pub(super) fn end_at(&mut self, cursor: Option<IndexCursor>) {
        (self.spec.selection.until, self.spec.cursor_tags[1]) = parts_of(cursor);
    }

    pub(super) fn extend_prefix(&mut self, parts: Result<Vec<u8>, KeyError>) {
        let parts = self.checked(parts);
        self.spec.selection.prefix = [&self.spec.selection.prefix[..], &parts[..]].concat().into();
    }

    /// After an error, the query fails when it runs.
    pub(super) fn checked(&mut self, key: Result<Vec<u8>, KeyError>) -> Bytes {
        key.inspect_err(|error| self.refuse(&error.0)).unwrap_or_default().into()
    }

    pub(super) fn refuse(&mut self, reason: &str) {
        self.mistake.get_or_insert_with(|| IndexError::invalid(reason));
    }
}

/// The entry and the tag of a cursor.
fn parts_of(cursor: Option<IndexCursor>) -> (Option<Bytes>, Option<u64>) {
    let (entry, tag) = cursor.as_ref().map(IndexCursor::split).unzip();
    (entry.map(Bytes::copy_from_slice), tag.flatten())
}
