//! A host's answer to a query, for the shards of one thread. It reads only committed rows.

use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use actix::ResponseFuture;
use bytes::Buf;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use synod_cluster::replicated::Replicated;
use synod_protocols::shard::OwnerEpoch;
use tokio::time::timeout;

use crate::features::indexes::backfill::wait_until;
use crate::features::indexes::host::{HostedIndex, IndexHost};
use crate::features::indexes::layout::{IndexPhase, IndexRows, touches};
use crate::features::shard_turn::ShardContext;
use crate::features::transactions::intent::{has_intent, intents_where};
use crate::messages::index_error::IndexError;
use crate::messages::indexes::{AskIndex, FoundEntries, IndexReply, IndexSelection, KeyBound};
use crate::model::row_access::{read_committed, read_rows};
use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::order::OrderCheck;
use crate::naming::keys::parts::{split_key, text_prefix};
use crate::persistence::change::ShardChange;
use crate::persistence::journal::Journal;
use crate::persistence::key_range::KeyRange;
use crate::persistence::pages::Pages;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::scan::{RowScan, ScannedRows};
use crate::persistence::rows::table::UnreadRows;

/// How long a shard waits for its proof of tenure, and again for transactions. The caller then asks it again.
const TIMEOUT: Duration = Duration::from_millis(600);
/// Maximum number of shards that a query reads from the disk at a time.
const READS_MAX: usize = 8;
/// Maximum number of a shard's entries that one request counts.
const COUNTED_MAX: usize = 4_096;

/// A shard that this node owned when the query arrived.
pub(crate) struct QueriedShard {
    pub(crate) number: u32,
    pub(crate) tenure: OwnerEpoch,
    pub(crate) journal: Replicated<Journal>,
    /// The proof that the journal has all that was acknowledged. `None` under a lease.
    pub(crate) proof: Option<ResponseFuture<bool>>,
}

/// A query that fits an index of this host.
pub(crate) struct IndexRead {
    index: Arc<HostedIndex>,
    pages: Arc<Pages>,
    selection: IndexSelection,
    range: KeyRange,
    /// `None` if the order does not matter.
    order_check: Option<OrderCheck>,
}

/// The rows of one span, or the scan that still needs the disk.
type SpanScan = Result<ScannedRows, UnreadRows>;

enum ShardReadiness {
    Current,
    Locked,
    Unproven,
}

impl IndexRead {
    pub(crate) fn new(host: &IndexHost, shard: ShardContext<'_>, ask: AskIndex) -> Result<Self, IndexError> {
        let AskIndex { shard_count, selection, allows_any_order, .. } = ask;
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
        let pages = shard.pages.clone();
        let (range, order_check) = range_of(&index, &selection)?;
        let order_check = (!allows_any_order && !selection.is_count).then_some(order_check);
        Ok(Self { range, order_check, index, pages, selection })
    }

    pub(crate) async fn answer(mut self, mut shards: Vec<QueriedShard>, mut reply: IndexReply) -> IndexReply {
        let readiness = join_all(shards.iter_mut().map(|shard| self.catch_up(shard))).await;
        let mut on_disk = Vec::new();
        for (shard, readiness) in shards.iter().zip(readiness) {
            match readiness {
                ShardReadiness::Current => match self.scan(shard, &mut reply.found) {
                    Some(Ok(found)) => self.add(&mut reply, shard, found),
                    Some(Err(scans)) => on_disk.push((shard, scans)),
                    None => {}
                },
                ShardReadiness::Locked => reply.is_locked = true,
                ShardReadiness::Unproven => {}
            }
        }
        let pages = &self.pages.clone();
        let reads = on_disk
            .into_iter()
            .map(|(shard, scans)| async move { (shard, read_spans(&shard.journal, pages, scans).await) });
        let mut reads = stream::iter(reads).buffer_unordered(READS_MAX);
        while let Some((shard, read)) = reads.next().await {
            // After a failed read, the caller asks again.
            if let Ok(found) = read.map(|scans| self.entries_of(scans)) {
                self.add(&mut reply, shard, found);
            }
        }
        if let Err(error) = self.check_order(&reply.found) {
            reply.found.merge(error.into(), &self.selection);
        }
        if reply.found.is_partial {
            reply.found.left_out = self.first_left_out(&shards).await;
        }
        reply
    }

    fn check_order(&self, found: &FoundEntries) -> Result<(), IndexError> {
        let Some(order) = self.order_check else { return Ok(()) };
        let mut keys = found.entries.iter().filter_map(|entry| split_key(entry));
        keys.try_for_each(|(key, _)| order.check(key)).map_err(IndexError::invalid)
    }

    /// The id of an entity that one of the shards leaves out. `None` if it has just been mended, or the disk fails.
    async fn first_left_out(&self, shards: &[QueriedShard]) -> Option<String> {
        let rows = self.index.rows();
        let shard = shards.iter().find(|shard| shard.journal.inspect(|it| rows.head(it).has_gaps))?;
        let (key, _) =
            read_committed(&shard.journal, &self.pages, &self.first_gap()).await.ok()?.rows.pop()?;
        Some(String::from_utf8_lossy(&key[rows.gap("").len()..]).into_owned())
    }

    fn first_gap(&self) -> RowScan {
        RowScan { rows_max: 1, ..RowScan::all(RowSpan::of_prefix(&self.index.rows().gap(""))) }
    }

    /// A transaction may be acknowledged while this shard has only its intent.
    async fn catch_up(&self, shard: &mut QueriedShard) -> ShardReadiness {
        if let Some(proof) = shard.proof.take()
            && timeout(TIMEOUT, proof).await != Ok(true)
        {
            return ShardReadiness::Unproven;
        }
        let spans = self.row_spans();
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
    ) -> Option<Result<FoundEntries, Vec<SpanScan>>> {
        let (index, rows) = (&self.index, self.index.rows());
        shard.journal.inspect(|journal| {
            (journal.succession().tenure() == shard.tenure).then_some(())?;
            let head = rows.head(journal);
            // The head learns only later that the last gap has closed.
            let is_closed = head.has_gaps
                && head.phase == IndexPhase::Ready
                && journal.rows().scan(&self.first_gap()).is_ok_and(|gaps| gaps.rows.is_empty());
            all.is_partial |= head.has_gaps && !is_closed;
            let is_own = (head.source, head.program) == (index.definition.source, index.program);
            Some(if is_own && head.is_readable() {
                let scans = self.scan_spans(journal);
                if scans.iter().all(Result::is_ok) { Ok(self.entries_of(scans)) } else { Err(scans) }
            } else {
                Ok(IndexError::Building { shards: 1, remaining: head.remaining(journal, rows.kind) }.into())
            })
        })
    }

    /// Scans the spans until those in memory fill a page.
    fn scan_spans(&self, journal: &mut Journal) -> Vec<SpanScan> {
        let (mut scans, mut rows_max) = (Vec::new(), self.rows_max());
        for span in self.row_spans() {
            let scan = RowScan { order: order_of(&self.selection), rows_max, ..RowScan::all(span) };
            let scanned = journal.rows().scan(&scan);
            rows_max = rows_max.saturating_sub(scanned.as_ref().map_or(0, |it| it.rows.len()));
            scans.push(scanned);
            if rows_max == 0 {
                break;
            }
        }
        scans
    }

    fn row_spans(&self) -> Vec<RowSpan> {
        self.range.row_spans(order_of(&self.selection), &|key| self.index.rows().entry(key))
    }

    const fn rows_max(&self) -> usize {
        if self.selection.is_count { COUNTED_MAX } else { self.selection.limit as usize + 1 }
    }

    /// The scans have read what they need from the disk.
    fn entries_of(&self, scans: Vec<SpanScan>) -> FoundEntries {
        let name_bytes = self.index.rows().entry(&[]).len();
        let rows = scans.into_iter().flatten().flat_map(|scanned| scanned.rows).take(self.rows_max());
        let entries = rows.map(|(mut row, _)| {
            row.advance(name_bytes);
            row
        });
        FoundEntries {
            entries: entries.collect(),
            date_prefixes: self.range.date_prefixes.clone(),
            source: Some(self.index.definition.source),
            has_level_3: true,
            ..FoundEntries::default()
        }
    }

    fn add(&mut self, reply: &mut IndexReply, shard: &QueriedShard, mut found: FoundEntries) {
        if self.selection.is_count {
            let entries = std::mem::take(&mut found.entries);
            found.count = entries.len() as u64;
            found.uncounted.extend(entries.get(COUNTED_MAX - 1).map(|last| (shard.number, last.clone())));
        }
        reply.answered.push(shard.number);
        reply.found.merge(found, &self.selection);
        // Further shards need only the entries before the last one of a full page.
        if let Some(last) = reply.found.entries.get(self.selection.limit as usize) {
            self.range.continue_after(last, order_of(&self.selection).reversed());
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

/// Each condition only narrows the range, so no bound or cursor leads out of the prefix.
fn range_of(index: &HostedIndex, selection: &IndexSelection) -> Result<(KeyRange, OrderCheck), IndexError> {
    let key_of = |parts: &[u8]| {
        let key = index.definition.converted(&[&selection.prefix[..], parts].concat());
        let key =
            key.map_err(|error| IndexError::Invalid(format!("a key does not fit the index: {error}")))?;
        // A caller with types has written its key as the index method does.
        let stored =
            index.definition.respelled(&key).filter(|it| selection.version.is_none() || it.bytes == key);
        Ok::<_, IndexError>(stored.unwrap_or(DatedKey::without_dates(key)))
    };
    let bound_of = |bound: &Option<KeyBound>| match bound {
        Some(KeyBound { parts, is_included: true }) => key_of(parts).map(Bound::Included),
        Some(KeyBound { parts, is_included: false }) => key_of(parts).map(Bound::Excluded),
        None => Ok(Bound::Unbounded),
    };
    let mut prefix = key_of(&[])?;
    let order_check = OrderCheck::of_prefix(index.definition.flaws_of, prefix.bytes.len());
    prefix.bytes.extend(selection.starts_with.as_deref().map(text_prefix).unwrap_or_default());
    let (start, end) = (bound_of(&selection.start)?, bound_of(&selection.end)?);
    let order_check = order_check.within(start.as_ref(), end.as_ref()).map_err(IndexError::invalid)?;
    let mut range = KeyRange::new(&prefix, start.as_ref(), end.as_ref());
    if let Some(last) = &selection.after {
        range.continue_after(last, order_of(selection));
    }
    Ok((range, order_check))
}

const fn order_of(selection: &IndexSelection) -> RowOrder {
    if selection.is_descending { RowOrder::Descending } else { RowOrder::Ascending }
}
