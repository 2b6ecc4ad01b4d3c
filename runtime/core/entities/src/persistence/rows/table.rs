//! Changes the committed rows of a shard, and caches the blocks of all their runs.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Deref;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use crate::persistence::change::RowUpdate;
use crate::persistence::framing::invalid;
use crate::persistence::rows::block::{RowBlock, SortedRow};
use crate::persistence::rows::file::{RowFile, RowSection};
use crate::persistence::rows::keys::{RowOrder, RowSpan, is_one_key, is_pinned_key};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::runs::{BlockSource, RowRun, RowRuns};
use crate::persistence::rows::scan::{RowScan, RowView, ScannedRows};

/// Maximum size of the blocks that a flush leaves in the cache.
const RECENT_BYTES_MAX: usize = 8 << 20;

/// Blocks by their keys, each with the scan that used it last. They may lack outdated rows.
type BlockMap = BTreeMap<usize, (Arc<RowBlock>, u64)>;
/// Blocks, each with its key or number.
type BlockList = Vec<(usize, Arc<RowBlock>)>;

/// It reads like its [`RowView`].
#[derive(Default)]
pub(crate) struct RowTable {
    view: RowView,
    cache: BlockMap,
    cached_bytes: usize,
    scans: u64,
}

/// A scan that needs the disk, with the rows as they were. Later changes and merges do not disturb it.
pub(crate) struct UnreadRows(Box<PendingScan>);

struct PendingScan {
    scan: RowScan,
    /// Other scans of the same turn, whose blocks are read too.
    others: Vec<RowScan>,
    view: RowView,
    newer: Vec<RowLayer>,
    /// Those that the cache had.
    blocks: BlockList,
}

/// Blocks of one list of runs. Once a cache has them, it keeps them for as long as this value exists.
#[derive(Default)]
pub(crate) struct FetchedBlocks {
    runs: Weak<RowRuns>,
    /// In the form of the cache, because each type of map takes much code.
    blocks: BlockMap,
    gaps: Vec<RowSpan>,
}

/// Gives a scan the blocks of the cache, and fails at any other.
struct CachedBlocks<'a> {
    cache: &'a mut BlockMap,
    scan: u64,
    used: BlockList,
    gaps: Vec<RowSpan>,
}

/// Gives scans blocks from the disk, and keeps those that they need again.
struct BlockFetch<'a> {
    view: &'a RowView,
    read: BlockRead<'a>,
    fetched: FetchedBlocks,
}

/// Reads the block with this number.
type BlockRead<'a> = &'a dyn Fn(&RowFile, usize) -> io::Result<RowBlock>;

/// The rows that memory had when a flush began.
pub(crate) struct RecentRows {
    cached: Vec<RowSpan>,
    changed: Arc<RowLayer>,
    bytes: usize,
}

impl Deref for RowTable {
    type Target = RowView;

    fn deref(&self) -> &RowView {
        &self.view
    }
}

impl RowTable {
    /// Reads the rows of a snapshot into memory.
    pub(crate) fn load(section: RowSection, reader: &mut dyn Read) -> io::Result<Self> {
        if section == RowSection::Changes {
            return Err(invalid("a run is missing"));
        }
        let mut table = Self::default();
        while let Some(block) = section.next_block(reader)? {
            table.put_copies(&block.rows);
        }
        Ok(table)
    }

    /// Reads only the pinned ones. Blocks.
    pub(crate) fn open(files: Vec<Arc<RowFile>>) -> io::Result<Self> {
        let (mut table, stored) = (Self::default(), RowView::of_runs(RowRuns::new(files, None)));
        table.put_copies(&stored.read(&[], &RowScan::all(RowSpan::pinned()))?.rows);
        table.view.stored = stored.stored;
        Ok(table)
    }

    pub(crate) fn apply(&mut self, change: RowUpdate) {
        match change {
            RowUpdate::Put { key, value } => self.layer_of(&key).put(key, value),
            // One tombstone hides all pinned rows of the runs.
            RowUpdate::Remove(key) if is_pinned_key(&key) => self.layer_of(&key).drop_row(&key),
            RowUpdate::Remove(key) => self.remove(RowSpan::of_key(&key)),
            RowUpdate::Clear(prefix) => self.remove(RowSpan::of_prefix(&prefix)),
        }
    }

    pub(crate) fn remove_collections(&mut self, entity: &str) {
        if self.is_used() {
            self.remove(RowSpan::of_collections(entity));
        }
    }

    pub(crate) fn scan(&mut self, scan: &RowScan) -> Result<ScannedRows, UnreadRows> {
        self.scan_below(&[], scan)
    }

    /// The same with uncommitted changes, the newest first.
    pub(crate) fn scan_below(
        &mut self,
        newer: &[&RowLayer],
        scan: &RowScan,
    ) -> Result<ScannedRows, UnreadRows> {
        self.scans += 1;
        if is_one_key(&scan.span.start, &scan.span.end)
            && let Some(value) = self.cached_value(newer, &scan.span.start)
        {
            return Ok(scan.only_row(value));
        }
        let mut source =
            CachedBlocks { cache: &mut self.cache, scan: self.scans, used: Vec::new(), gaps: Vec::new() };
        let scanned = self.view.scan_from(newer, scan, &mut source);
        let CachedBlocks { used: blocks, gaps, .. } = source;
        self.add_gaps(gaps);
        scanned.map_err(|_| {
            let newer = newer.iter().copied().cloned().collect();
            UnreadRows(Box::new(PendingScan {
                scan: scan.clone(),
                others: Vec::new(),
                view: self.view.clone(),
                newer,
                blocks,
            }))
        })
    }

    /// Caches blocks, unless the runs have changed.
    pub(crate) fn note_read(&mut self, fetched: &mut FetchedBlocks) {
        if !fetched.is_of(&self.view) {
            return;
        }
        self.add_gaps(std::mem::take(&mut fetched.gaps));
        for (number, (block, _)) in &mut fetched.blocks {
            let (cached, _) = self.cache.entry(*number).or_insert_with(|| {
                self.cached_bytes += block.memory_bytes;
                (block.clone(), self.scans)
            });
            block.clone_from(cached);
        }
    }

    /// Drops the blocks that were used longest ago, until the rest takes `most` bytes or is pinned.
    pub(crate) fn shrink_cache(&mut self, most: usize) {
        debug_assert_eq!(
            self.cached_bytes,
            self.cache.values().map(|(block, _)| block.memory_bytes).sum::<usize>(),
            "each cached block is counted once"
        );
        let unpinned = self.cache.iter().filter(|(_, (block, _))| Arc::strong_count(block) == 1);
        let mut oldest = Vec::from_iter(unpinned.map(|(number, (_, used))| (*used, *number)));
        oldest.sort_unstable();
        for (_, number) in oldest {
            if self.cached_bytes <= most {
                break;
            }
            self.cached_bytes -= self.cache.remove(&number).map_or(0, |(block, _)| block.memory_bytes);
        }
    }

    /// The memory of changes, of the cache, and of the rest.
    pub(crate) fn usage(&self) -> [usize; 3] {
        let index = self.gaps.bytes() + self.runs().iter().map(|run| run.file.memory_bytes).sum::<usize>();
        [self.active.bytes() + self.merging.bytes(), self.cached_bytes, self.view.pinned.bytes() + index]
    }

    /// A flush that fails needs no further call.
    pub(crate) fn begin_flush(&mut self) -> RecentRows {
        let active = std::mem::take(&mut self.view.active);
        if self.merging.is_empty() {
            self.view.merging = active;
        } else {
            Arc::make_mut(&mut self.view.merging).absorb(&active);
        }
        let span_of = |key: &usize| self.run_of(*key).map(|run| run.file.span_of(key - run.first));
        let cached = self.cache.keys().filter_map(span_of).collect();
        RecentRows { cached, changed: self.merging.clone(), bytes: self.cached_bytes + self.merging.bytes() }
    }

    /// `files` have the rows as they were when the last flush began. `recent` are blocks of the newest. Gives what takes long to drop.
    pub(crate) fn end_flush(&mut self, files: Vec<Arc<RowFile>>, recent: BlockList) -> Self {
        let replaced = self.replace_runs(files);
        let flushed = std::mem::take(&mut self.view.merging);
        for gap in std::mem::take(&mut self.view.gaps).removed_spans() {
            let outer = flushed.rows(&gap).next().zip(flushed.rows(&gap).next_back());
            self.add_gaps(match outer {
                Some(((first, _), (last, _))) => {
                    vec![
                        gap.clone().after(first, RowOrder::Descending),
                        gap.clone().after(last, RowOrder::Ascending),
                    ]
                }
                None => vec![gap.clone()],
            });
        }
        for (number, block) in recent {
            self.cached_bytes += block.memory_bytes;
            self.cache.insert(self.view.runs()[0].first + number, (block, self.scans));
        }
        replaced
    }

    /// Takes other runs, the newest first, and keeps the cached blocks of those that stay. Gives what takes long to drop.
    pub(crate) fn replace_runs(&mut self, files: Vec<Arc<RowFile>>) -> Self {
        if self.runs().last().map(|run| Arc::as_ptr(&run.file)) != files.last().map(Arc::as_ptr) {
            self.view.gaps = Arc::default();
        }
        let view = RowView { stored: RowRuns::new(files, self.stored.as_deref()), ..self.view.clone() };
        let next = Self { view, scans: self.scans, ..Self::default() };
        let replaced = std::mem::replace(self, next);
        for (key, cached) in &replaced.cache {
            if self.run_of(*key).is_some() {
                self.cached_bytes += cached.0.memory_bytes;
                self.cache.insert(*key, cached.clone());
            }
        }
        replaced
    }

    /// The value of one key, without the windows of a scan. `None` if that needs the disk.
    fn cached_value(&mut self, newer: &[&RowLayer], key: &Bytes) -> Option<Option<Bytes>> {
        let view = &self.view;
        let own = [&*view.pinned, &*view.active, &*view.merging, &*view.gaps];
        if let Some(changed) = newer.iter().chain(&own).find_map(|layer| layer.get(key)) {
            return Some(changed.cloned());
        }
        for RowRun { file, first } in view.runs() {
            if let Some(number) = file.block_of(key).filter(|number| file.may_contain(*number, key)) {
                let (block, used) = self.cache.get_mut(&(first + number))?;
                *used = self.scans;
                if let Ok(at) = block.rows.binary_search_by(|(it, _)| it.cmp(key)) {
                    return Some(file.value_of(&block.rows[at].1));
                }
            }
            if file.cleared.hides(key) {
                break;
            }
        }
        Some(None)
    }

    fn run_of(&self, key: usize) -> Option<&RowRun> {
        self.runs().iter().find(|run| (run.first..run.end()).contains(&key))
    }

    fn add_gaps(&mut self, gaps: Vec<RowSpan>) {
        gaps.into_iter().for_each(|gap| Arc::make_mut(&mut self.view.gaps).remove(gap));
    }

    fn put_copies(&mut self, rows: &[SortedRow]) {
        for (key, value) in rows {
            self.layer_of(key).put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        }
    }

    fn remove(&mut self, span: RowSpan) {
        let is_merging = self.merging.rows(&span).next().is_some();
        if is_merging {
            // Scans would step through them. The flush has its own copy.
            Arc::make_mut(&mut self.view.merging).drop_rows(&span);
        }
        let has_older = is_merging || self.runs().iter().any(|run| !run.file.blocks_in(&span).is_empty());
        let layer = self.layer_of(&span.start);
        if has_older { layer.remove(span) } else { layer.drop_rows(&span) }
    }

    fn layer_of(&mut self, key: &[u8]) -> &mut RowLayer {
        if !is_pinned_key(key) {
            return Arc::make_mut(&mut self.view.active);
        }
        let layer = Arc::make_mut(&mut self.view.pinned);
        if layer.is_empty() {
            layer.remove(RowSpan::pinned());
        }
        layer
    }
}

impl UnreadRows {
    pub(crate) fn scan(&self) -> &RowScan {
        &self.0.scan
    }

    /// Another scan of the same committed rows.
    pub(crate) fn with_scan(&self, scan: RowScan) -> Self {
        let view = self.0.view.clone();
        Self(Box::new(PendingScan { scan, others: Vec::new(), view, newer: Vec::new(), blocks: Vec::new() }))
    }

    /// Lets its read also fetch the blocks of an earlier scan.
    pub(crate) fn include(&mut self, earlier: Self) {
        let PendingScan { scan, others, .. } = *earlier.0;
        self.0.others.extend(others.into_iter().chain([scan]));
    }

    /// Whether these blocks are of the runs that it reads.
    pub(crate) fn shares_file(&self, fetched: &FetchedBlocks) -> bool {
        fetched.is_of(&self.0.view)
    }

    /// Completes the scan. Gives its blocks, and those of the `further` scans. Blocks.
    pub(crate) fn read(self, further: &[RowScan]) -> io::Result<(ScannedRows, FetchedBlocks)> {
        self.read_by(further, &RowFile::read)
    }

    /// Completes the scan if the system has its blocks in memory, and `may_read` allows each.
    pub(crate) fn read_cached(&self, may_read: &dyn Fn() -> bool) -> Option<(ScannedRows, FetchedBlocks)> {
        let read = |file: &RowFile, block| {
            if may_read() { file.read_cached(block) } else { Err(io::ErrorKind::WouldBlock.into()) }
        };
        self.read_by(&[], &read).ok()
    }

    fn read_by(&self, further: &[RowScan], read: BlockRead<'_>) -> io::Result<(ScannedRows, FetchedBlocks)> {
        let PendingScan { scan, others, view, newer, blocks: cached } = &*self.0;
        let newer = Vec::from_iter(newer);
        let mut source = BlockFetch { view, read, fetched: FetchedBlocks::default() };
        source.fetched.runs = view.stored.as_ref().map(Arc::downgrade).unwrap_or_default();
        source.fetched.blocks.extend(cached.iter().map(|(key, block)| (*key, (block.clone(), 0))));
        for scan in further.iter().chain(others) {
            view.scan_from(&newer, scan, &mut source)?;
        }
        let rows = view.scan_from(&newer, scan, &mut source)?;
        Ok((rows, source.fetched))
    }
}

impl BlockSource for CachedBlocks<'_> {
    fn block(&mut self, run: &RowRun, number: usize) -> io::Result<Arc<RowBlock>> {
        let (block, used) = self.cache.get_mut(&(run.first + number)).ok_or(io::ErrorKind::WouldBlock)?;
        *used = self.scan;
        self.used.push((run.first + number, block.clone()));
        Ok(block.clone())
    }

    fn note_gap(&mut self, gap: &RowSpan, _key: usize) {
        push_gap(&mut self.gaps, gap);
    }
}

impl BlockSource for BlockFetch<'_> {
    fn block(&mut self, run: &RowRun, number: usize) -> io::Result<Arc<RowBlock>> {
        if let Some((block, _)) = self.fetched.blocks.get(&(run.first + number)) {
            return Ok(Arc::clone(block));
        }
        let (view, block, span) = (self.view, (self.read)(&run.file, number)?, run.file.span_of(number));
        let is_changed = view.active.touches(&span) || view.merging.touches(&span);
        let block = Arc::new(if is_changed { block.without(&|key| view.hides(key)) } else { block });
        self.fetched.blocks.insert(run.first + number, (block.clone(), 0));
        Ok(block)
    }

    fn note_gap(&mut self, gap: &RowSpan, key: usize) {
        push_gap(&mut self.fetched.gaps, gap);
        self.fetched.blocks.remove(&key);
    }
}

impl RecentRows {
    /// Their blocks in the new file, in about as much memory as they took. Busy entities then need no read after the flush. Blocks.
    pub(crate) fn read(self, file: &RowFile) -> io::Result<BlockList> {
        let mut blocks = BlockList::new();
        let all = file.blocks_in(&RowSpan::of_prefix(&[]));
        let changed = all.filter(|block| self.changed.touches(&file.span_of(*block)));
        let mut bytes = 0;
        for number in self.cached.iter().flat_map(|span| file.blocks_in(span)).chain(changed) {
            if bytes >= self.bytes.min(RECENT_BYTES_MAX) {
                break;
            }
            if let Err(at) = blocks.binary_search_by_key(&number, |(known, _)| *known) {
                blocks.insert(at, (number, Arc::new(file.read(number)?)));
                bytes += blocks[at].1.memory_bytes;
            }
        }
        Ok(blocks)
    }
}

impl FetchedBlocks {
    /// Adds later ones, which replace those of other runs.
    pub(crate) fn add(&mut self, later: Self) {
        if self.runs.ptr_eq(&later.runs) { self.blocks.extend(later.blocks) } else { *self = later }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.blocks.values().map(|(block, _)| block.memory_bytes).sum()
    }

    fn is_of(&self, view: &RowView) -> bool {
        view.stored.as_ref().is_some_and(|runs| Arc::as_ptr(runs) == self.runs.as_ptr())
    }
}

/// A scan reports a gap again and again while it grows.
fn push_gap(gaps: &mut Vec<RowSpan>, gap: &RowSpan) {
    gaps.pop_if(|last| last.within(gap) == *last);
    gaps.push(gap.clone());
}
