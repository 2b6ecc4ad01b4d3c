//! [`QuerySpec`]: all that the answer to a query depends on, and how a node gets that answer.

use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::ActorSystem;
use synod_protocols::shard::shard_of;
use synod_wire::address::stable_hash;
use tokio::time::{Instant, timeout_at};

use crate::features::indexes::columns::add_columns;
use crate::features::indexes::fan_out::{FanOut, ListWatching};
use crate::features::indexes::layout::entry_of;
use crate::features::indexes::page::IndexCursor;
use crate::features::indexes::result::QueryResult;
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{ColumnMessage, FoundEntries, IndexSelection};
use crate::routing::hosted_declarations::HostedDeclarations;
use crate::routing::pools::Pools;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct QuerySpec {
    pub(crate) selection: IndexSelection,
    pub(crate) columns: Option<ColumnMessage>,
    /// The source of the caller's version of the index.
    pub(super) source: Option<u64>,
    /// The tags of the cursors `after` and `until`.
    pub(super) cursor_tags: [Option<u64>; 2],
    pub(crate) is_foreign: bool,
    pub(crate) allows_partial: bool,
    pub(crate) allows_any_order: bool,
    pub(crate) deadline: Duration,
}

impl QuerySpec {
    /// Asks the shards. With `watching`, each of them also sets a watch.
    pub(crate) async fn run(
        &self,
        system: &ActorSystem,
        watching: Option<&ListWatching>,
    ) -> Result<QueryResult, IndexError> {
        let (selection, until) = (&self.selection, Instant::now() + self.deadline);
        selection.check_limits()?;
        let pool = timeout_at(until, async { Pools::of(system)?.route(&selection.kind).await }).await;
        let unknown = || IndexError::Unavailable("no pool of shards is known that hosts its kind".to_owned());
        let pool = pool.ok().flatten().ok_or_else(unknown)?;
        if !pool.placements().is_counted_by(until).await {
            return Err(IndexError::Unavailable(
                "this node has not read the number of shards yet".to_owned(),
            ));
        }
        let shards = self.shards(pool.placements().shards());
        // A trait has no body, but the caller's own program may host the kind.
        let hosted = || HostedDeclarations::index_source(system, &selection.kind, &selection.index);
        let fan_out = FanOut {
            pool: &pool,
            selection,
            // With several shards, the page is merged first.
            columns: self.columns.as_ref().filter(|_| shards.len() == 1),
            listed: &[],
            watching,
            is_foreign: self.is_foreign,
            allows_any_order: self.allows_any_order,
            source: self.source.or_else(|| selection.version.and_then(|_| hosted())),
            until,
        };
        let mut found = fan_out.run(&shards).await?;
        let (answers, source) = (std::mem::take(&mut found.columns), found.source);
        let mut result = self.result_of(found, system)?;
        if let Some(message) = &self.columns
            && let Some(last) = Box::pin(add_columns(&fan_out, message, answers, &mut result)).await?
        {
            result.next = Some(IndexCursor::new(&last, self.written_tag(source, system)));
        }
        match result.failed.first() {
            Some(id) if !self.allows_partial => Err(IndexError::Incomplete { id: Some(id.clone()) }),
            Some(_) | None => Ok(result),
        }
    }

    /// About how much memory it takes beside its own size.
    pub(crate) fn bytes(&self) -> usize {
        let IndexSelection { prefix, starts_with, start, end, after, until, within, .. } = &self.selection;
        let bounds = start.iter().chain(end).map(|bound| &bound.parts);
        let keys =
            bounds.chain(after).chain(until).chain([prefix]).chain(self.columns.iter().map(|it| &it.body));
        keys.map(Bytes::len).chain(starts_with.iter().chain(within).map(String::len)).sum()
    }

    /// Those to ask, of so many.
    fn shards(&self, count: u32) -> Vec<u32> {
        match &self.selection.within {
            Some(place) => vec![shard_of(place.as_bytes(), count)],
            None => (0..count).collect(),
        }
    }

    fn result_of(&self, found: FoundEntries, system: &ActorSystem) -> Result<QueryResult, IndexError> {
        let FoundEntries { mut entries, mut groups, count, source, is_partial, left_out, .. } = found;
        let (own_tag, old_tag) = (source.map(|source| self.tag_of(source)), self.old_tag(source));
        if self.cursor_tags.iter().any(|tag| tag.is_some() && *tag != own_tag && *tag != old_tag) {
            let reason = "the cursor is from another index or placement key, or from another version of the index: begin at the first page";
            return Err(IndexError::invalid(reason));
        }
        if is_partial && !self.allows_partial {
            return Err(IndexError::Incomplete { id: left_out });
        }
        let (limit, tag) = (self.selection.limit as usize, self.written_tag(source, system));
        let after_entry = (entries.len() > limit).then(|| IndexCursor::new(&entries[limit - 1], tag));
        let after_group =
            (groups.len() > limit).then(|| IndexCursor::new(&entry_of(&groups[limit - 1].key, ""), tag));
        entries.truncate(limit);
        groups.truncate(limit);
        Ok(QueryResult {
            entries,
            groups,
            count,
            next: after_entry.or(after_group),
            is_partial,
            ..QueryResult::default()
        })
    }

    fn written_tag(&self, source: Option<u64>, system: &ActorSystem) -> Option<u64> {
        self.old_tag(source).filter(|_| !system.may_write_level_5()).or(source.map(|it| self.tag_of(it)))
    }

    /// Release 0.4.0 has only the source as its tag, and neither placed indexes nor groups.
    fn old_tag(&self, source: Option<u64>) -> Option<u64> {
        source.filter(|_| self.selection.within.is_none() && self.selection.grouping.is_none())
    }

    /// Tells the cursors of this query from those of other indexes, versions and placement keys, and from those of groups.
    fn tag_of(&self, source: u64) -> u64 {
        let IndexSelection { kind, index, within, grouping, .. } = &self.selection;
        let (place, parts) = (within.as_deref().unwrap_or_default(), grouping.map_or(0, |it| it.parts));
        stable_hash(format!("{source} {parts} {kind}/{index}/{place}").as_bytes())
    }
}
