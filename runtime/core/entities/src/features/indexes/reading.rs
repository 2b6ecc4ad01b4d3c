//! A host's answer to a query, for the shards of one thread. It reads only committed rows.
//!
//! The watch of a live list is set in the same turn as the scan, and fires when the region settles a round with rows in its span.
//! A round that the scan has not seen is settled later, so no write is lost, also if it was staged before the watch.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::ResponseFuture;
use bytes::{Buf, Bytes};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use synod_cluster::replicated::Replicated;
use synod_protocols::shard::OwnerEpoch;
use tokio::time::timeout;

use crate::features::indexes::backfill::wait_until;
use crate::features::indexes::host::{HostedIndex, IndexHost};
use crate::features::indexes::layout::{IndexPhase, IndexRows, touches};
use crate::features::indexes::selected_range::SelectedRange;
use crate::features::indexes::totals::{FrozenTotals, TotalsScan};
use crate::features::shard_turn::ShardContext;
use crate::features::transactions::intent::{has_intent, intents_where};
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{AskIndex, FoundEntries, GroupTotal, IndexReply};
use crate::messages::live::{ListWatch, LiveAsk};
use crate::model::row_access::{read_committed, read_rows};
use crate::naming::keys::parts::split_key;
use crate::persistence::change::ShardChange;
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::rows::scan::{RowScan, ScannedRows};
use crate::persistence::rows::table::UnreadRows;

/// How long a shard waits for its proof of tenure, and again for transactions. The caller then asks it again.
const TIMEOUT: Duration = Duration::from_millis(600);
/// Maximum number of shards that a query reads from the disk at a time.
const READS_MAX: usize = 8;

/// A shard that this node owned when the query arrived.
pub(crate) struct QueriedShard {
    pub(crate) number: u32,
    pub(crate) tenure: OwnerEpoch,
    pub(crate) journal: Replicated<Journal>,
    /// The proof that the journal has all that was acknowledged. `None` under a lease.
    pub(crate) proof: Option<ResponseFuture<bool>>,
    pub(crate) region: Box<dyn QueriedRegion>,
}

/// What a list needs of its shard's region. The methods add their results to the reply.
pub(crate) trait QueriedRegion {
    /// Says whether the tenure has lasted.
    fn watch_span(&self, watch: ListWatch, span: RowSpan, reply: &mut IndexReply) -> bool;

    /// Asks those of the entities that can answer at once.
    fn read_columns(&self, kind: &str, ids: Vec<Bytes>, ask: &LiveAsk, reply: &mut IndexReply);
}

/// A query that fits an index of this host.
pub(crate) struct IndexRead {
    index: Arc<HostedIndex>,
    pages: Arc<Pages>,
    ask: AskIndex,
    range: SelectedRange,
}

/// The rows of one span, or the scan that still needs the disk.
type SpanScan = Result<ScannedRows, UnreadRows>;

/// The part of a shard's answer that needs the thread that reads the disk.
enum UnreadAnswer {
    Page(Vec<SpanScan>),
    Totals(Box<FrozenTotals>),
}

enum ShardReadiness {
    Current,
    Locked,
    Unproven,
}

impl IndexRead {
    pub(crate) fn new(host: &IndexHost, shard: ShardContext<'_>, ask: AskIndex) -> Result<Self, IndexError> {
        let (selection, shard_count) = (&ask.selection, ask.shard_count);
        selection.check_limits()?;
        if shard_count != shard.shards {
            return Err(IndexError::Invalid(format!(
                "the pool has {} shards: correct EntityOptions::shards",
                shard.shards
            )));
        }
        let (kind, name) = (&*selection.kind, &*selection.index);
        let Some(index) = host.find(IndexRows { kind, name }).cloned() else {
            let (node, known) =
                (shard.system.name(), Vec::from_iter(shard.kinds.indexes(kind).iter().map(|it| it.name)));
            return Err(IndexError::NoIndex(match shard.kinds.find(kind) {
                Some(_) => format!("{node} has no index {name:?} of the kind {kind:?}: it has {known:?}"),
                None => format!("{node} has no kind of entities called {kind:?}"),
            }));
        };
        if selection.version.is_some_and(|version| version != index.definition.version) {
            return Err(IndexError::MixedVersions);
        }
        let range = SelectedRange::new(&index, selection)?;
        Ok(Self { index, pages: shard.pages.clone(), ask, range })
    }

    pub(crate) async fn answer(mut self, mut shards: Vec<QueriedShard>, mut reply: IndexReply) -> IndexReply {
        let readiness = join_all(shards.iter_mut().map(|shard| self.catch_up(shard))).await;
        let mut on_disk = Vec::new();
        for (shard, readiness) in shards.iter().zip(readiness) {
            match readiness {
                ShardReadiness::Current if self.ask.listed.is_empty() => {
                    on_disk.extend(self.read_and_watch(shard, &mut reply).map(|unread| (shard, unread)));
                }
                ShardReadiness::Current => self.read_listed(shard, &mut reply),
                ShardReadiness::Locked => reply.is_locked = true,
                ShardReadiness::Unproven => {}
            }
        }
        let reads = on_disk.into_iter().map(|(shard, unread)| self.finish(shard, unread));
        // After a failed read, the caller asks again.
        for (shard, found) in
            stream::iter(reads).buffer_unordered(READS_MAX).collect::<Vec<_>>().await.into_iter().flatten()
        {
            self.add(&mut reply, shard, found);
        }
        if let Err(error) = self.check_order(&reply.found) {
            reply.found.merge(error.into(), &self.ask.selection);
        }
        if let [shard] = &shards[..] {
            self.read_columns_of_page(shard, &mut reply);
        }
        if reply.found.is_partial {
            self.name_left_out(&shards, &mut reply.found).await;
        }
        reply
    }

    /// Adds a shard's answer to the reply, or gives what is left to read.
    fn read_and_watch(&mut self, shard: &QueriedShard, reply: &mut IndexReply) -> Option<UnreadAnswer> {
        let unread = self.scan(shard, &mut reply.found)?.map(|found| self.add(reply, shard, found)).err();
        if let Some((watch, span)) = self.ask.watch.and_then(|watch| Some((watch, self.range.hull()?)))
            && !shard.region.watch_span(watch, span, reply)
        {
            let error = IndexError::Unavailable(format!("shard {} has moved", shard.number));
            reply.found.merge(error.into(), &self.ask.selection);
        }
        unread
    }

    fn read_listed(&self, shard: &QueriedShard, reply: &mut IndexReply) {
        let own = self.ask.listed.iter().filter(|(number, _)| *number == shard.number);
        self.read_columns(shard, own.map(|(_, id)| Bytes::from(id.clone())).collect(), reply);
        reply.answered.push(shard.number);
    }

    fn read_columns_of_page(&self, shard: &QueriedShard, reply: &mut IndexReply) {
        if self.ask.columns.is_some() && reply.found.error.is_none() {
            let page = reply.found.entries.iter().take(self.ask.selection.limit as usize);
            let ids = page.filter_map(|entry| Some(entry.slice_ref(split_key(entry)?.1))).collect();
            self.read_columns(shard, ids, reply);
        }
    }

    fn read_columns(&self, shard: &QueriedShard, ids: Vec<Bytes>, reply: &mut IndexReply) {
        if let Some(message) = self.ask.columns.as_ref().filter(|_| !ids.is_empty()) {
            shard.region.read_columns(
                &self.ask.selection.kind,
                ids,
                &message.live_ask(self.ask.watch),
                reply,
            );
        }
    }

    /// Groups may come in any order that stays the same.
    fn check_order(&self, found: &FoundEntries) -> Result<(), IndexError> {
        let mut keys =
            found.entries.iter().filter(|_| !self.ask.allows_any_order).filter_map(|entry| split_key(entry));
        keys.try_for_each(|(key, _)| self.range.order_check.check(key)).map_err(IndexError::invalid)
    }

    /// Finds the id of an entity that one of the shards leaves out. The gaps of other placement keys do not count.
    async fn name_left_out(&self, shards: &[QueriedShard], found: &mut FoundEntries) {
        let rows = self.index.rows();
        let Some(shard) = shards.iter().find(|shard| shard.journal.inspect(|it| rows.head(it).has_gaps))
        else {
            return;
        };
        for scan in self.first_gaps() {
            let Ok(mut gaps) = read_committed(&shard.journal, &self.pages, &scan).await else { return };
            if let Some((key, _)) = gaps.rows.pop() {
                found.left_out = Some(String::from_utf8_lossy(&key[rows.gap("").len()..]).into_owned());
                return;
            }
        }
        found.is_partial = self.ask.selection.within.is_none();
    }

    fn first_gaps(&self) -> Vec<RowScan> {
        let rows = self.index.rows();
        let spans = match &self.ask.selection.within {
            Some(place) => {
                vec![RowSpan::of_key(&rows.gap(place)), RowSpan::of_prefix(&rows.gap(&format!("{place}:")))]
            }
            None => vec![RowSpan::of_prefix(&rows.gap(""))],
        };
        spans.into_iter().map(|span| RowScan { rows_max: 1, ..RowScan::all(span) }).collect()
    }

    /// A transaction may be acknowledged while this shard has only its intent.
    async fn catch_up(&self, shard: &mut QueriedShard) -> ShardReadiness {
        if let Some(proof) = shard.proof.take()
            && timeout(TIMEOUT, proof).await != Ok(true)
        {
            return ShardReadiness::Unproven;
        }
        let spans = self.range.row_spans();
        let is_touched = |change: &ShardChange| spans.iter().any(|span| touches(change, span));
        let open = shard.journal.inspect(|it| intents_where(it, &is_touched));
        let are_decided = |journal: &mut Journal| !open.iter().any(|intent| has_intent(journal, intent));
        if open.is_empty() || timeout(TIMEOUT, wait_until(&shard.journal, &are_decided)).await.is_ok() {
            ShardReadiness::Current
        } else {
            ShardReadiness::Locked
        }
    }

    /// `None` if the tenure has ended.
    fn scan(
        &self,
        shard: &QueriedShard,
        all: &mut FoundEntries,
    ) -> Option<Result<FoundEntries, UnreadAnswer>> {
        let (index, rows) = (&self.index, self.index.rows());
        shard.journal.inspect(|journal| {
            (journal.succession().tenure() == shard.tenure).then_some(())?;
            let head = rows.head(journal);
            // The head learns only later that the last gap has closed.
            let is_closed = head.has_gaps
                && head.phase == IndexPhase::Ready
                && self
                    .first_gaps()
                    .iter()
                    .all(|it| journal.rows().scan(it).is_ok_and(|gaps| gaps.rows.is_empty()));
            all.is_partial |= head.has_gaps && !is_closed;
            let is_own = (head.source, head.program) == (index.definition.source, index.program);
            Some(if !is_own || !head.is_readable() {
                Ok(IndexError::Building { shards: 1, remaining: head.remaining(journal, rows.kind) }.into())
            } else if self.ask.selection.is_total() {
                self.totals_scan().begin(journal).map(|it| self.totals_of(it)).map_err(UnreadAnswer::Totals)
            } else {
                let scans = self.scan_spans(journal);
                if scans.iter().all(Result::is_ok) {
                    Ok(self.entries_of(scans))
                } else {
                    Err(UnreadAnswer::Page(scans))
                }
            })
        })
    }

    /// Scans the spans until those in memory fill a page.
    fn scan_spans(&self, journal: &mut Journal) -> Vec<SpanScan> {
        let (mut scans, mut rows_max) = (Vec::new(), self.rows_max());
        for span in self.range.row_spans() {
            let scan = RowScan { order: self.range.order, rows_max, ..RowScan::all(span) };
            let scanned = journal.rows().scan(&scan);
            rows_max = rows_max.saturating_sub(scanned.as_ref().map_or(0, |it| it.rows.len()));
            scans.push(scanned);
            if rows_max == 0 {
                break;
            }
        }
        scans
    }

    fn totals_scan(&self) -> TotalsScan {
        TotalsScan {
            spans: self.range.row_spans().into_iter().rev().collect(),
            order: self.range.order,
            key_start: self.range.row_prefix.len(),
            prefix_bytes: self.range.row_prefix.len() + self.range.prefix.len(),
            grouping: self.ask.selection.grouping.unwrap_or_default(),
            groups_max: self.rows_max(),
            groups: Vec::new(),
        }
    }

    /// `None` if the disk fails.
    async fn finish<'a>(
        &self,
        shard: &'a QueriedShard,
        unread: UnreadAnswer,
    ) -> Option<(&'a QueriedShard, FoundEntries)> {
        let found = match unread {
            UnreadAnswer::Page(scans) => {
                self.entries_of(read_spans(&shard.journal, &self.pages, scans).await.ok()?)
            }
            UnreadAnswer::Totals(totals) => self.totals_of(totals.finish(&self.pages).await?),
        };
        Some((shard, found))
    }

    /// One more than the limit shows that another page follows.
    const fn rows_max(&self) -> usize {
        self.ask.selection.limit as usize + 1
    }

    /// The scans have read what they need from the disk.
    fn entries_of(&self, scans: Vec<SpanScan>) -> FoundEntries {
        let rows = scans.into_iter().flatten().flat_map(|scanned| scanned.rows).take(self.rows_max());
        let entries = rows.map(|(mut row, _)| {
            row.advance(self.range.row_prefix.len());
            row
        });
        let date_prefixes = self.range.entries.date_prefixes.clone();
        FoundEntries { entries: entries.collect(), date_prefixes, ..self.nothing_found() }
    }

    fn totals_of(&self, groups: Result<Vec<GroupTotal>, IndexError>) -> FoundEntries {
        let after_prefix =
            |it: &Bytes| it.strip_prefix(&self.range.prefix[..]).map(|rest| it.slice_ref(rest));
        let date_prefixes = self.range.entries.date_prefixes.iter().filter_map(after_prefix).collect();
        groups.map_or_else(FoundEntries::from, |groups| FoundEntries {
            count: groups.iter().map(|group| group.count).sum(),
            groups,
            date_prefixes,
            ..self.nothing_found()
        })
    }

    fn nothing_found(&self) -> FoundEntries {
        FoundEntries {
            source: Some(self.index.definition.source),
            has_level_3: true,
            ..FoundEntries::default()
        }
    }

    fn add(&mut self, reply: &mut IndexReply, shard: &QueriedShard, found: FoundEntries) {
        reply.answered.push(shard.number);
        reply.found.merge(found, &self.ask.selection);
        // Further shards and watches need only the entries up to the first one beyond a full page.
        if let Some(beyond) = reply.found.entries.get(self.ask.selection.limit as usize) {
            self.range.entries.end_at(beyond, self.range.order);
        }
    }
}

async fn read_spans(
    journal: &Replicated<Journal>,
    pages: &Pages,
    scans: Vec<SpanScan>,
) -> io::Result<Vec<SpanScan>> {
    let mut all = Vec::new();
    for scan in scans {
        all.push(match scan {
            Ok(scanned) => Ok(scanned),
            Err(unread) => Ok(read_rows(journal, pages, unread).await?),
        });
    }
    Ok(all)
}
