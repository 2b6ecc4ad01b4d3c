//! Changes the committed rows of a shard, and caches the blocks of their file.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{self, Read};
use std::ops::Deref;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use crate::services::entities::persistence::change::RowUpdate;
use crate::services::entities::persistence::rows::block::{RowBlock, SortedRow};
use crate::services::entities::persistence::rows::file::{RowFile, RowSection};
use crate::services::entities::persistence::rows::keys::{RowSpan, is_pinned_key};
use crate::services::entities::persistence::rows::layer::RowLayer;
use crate::services::entities::persistence::rows::scan::{RowScan, RowView, ScannedRows};

/// Maximum size of the blocks that a merge leaves in the cache.
const RECENT_BYTES_MAX: usize = 8 << 20;

/// It reads like its [`RowView`].
#[derive(Default)]
pub(crate) struct RowTable {
    view: RowView,
    /// Blocks by number, each with the scan that used it last. They may lack outdated rows.
    cache: BTreeMap<usize, (Arc<RowBlock>, u64)>,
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
    blocks: Vec<(usize, Arc<RowBlock>)>,
}

/// Blocks of one file. Once a cache has them, it keeps them for as long as this value exists.
#[derive(Default)]
pub(crate) struct FetchedBlocks {
    file: Weak<RowFile>,
    /// In the form of the cache, because each type of map takes much code.
    blocks: BTreeMap<usize, (Arc<RowBlock>, u64)>,
}

/// The rows that memory had when a merge began.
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
        let mut table = Self::default();
        while let Some(block) = section.next_block(reader)? {
            table.put_copies(&block.rows);
        }
        Ok(table)
    }

    /// Reads only the pinned ones. Blocks.
    pub(crate) fn open(file: Option<Arc<RowFile>>) -> io::Result<Self> {
        let (mut table, stored) = (Self::default(), RowView { file, ..RowView::default() });
        table.put_copies(&stored.read(&[], &RowScan::all(RowSpan::pinned()))?.rows);
        table.view.file = stored.file;
        Ok(table)
    }

    pub(crate) fn apply(&mut self, change: RowUpdate) {
        match change {
            RowUpdate::Put { key, value } => self.layer_of(&key).put(key, value),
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
        let (Self { view, cache, cached_bytes, scans }, mut blocks) = (self, Vec::new());
        let scanned = view.scan_from(newer, scan, &mut |_, number| {
            let (block, used) = cache.get_mut(&number).ok_or(io::ErrorKind::WouldBlock)?;
            // A queue would otherwise step through all its removed rows again and again.
            if [block.rows.first(), block.rows.last()]
                .iter()
                .all(|row| row.is_some_and(|(key, _)| view.hides(key)))
            {
                *cached_bytes -= block.memory_bytes;
                *block = Arc::new(block.without(&|key| view.hides(key)));
                *cached_bytes += block.memory_bytes;
            }
            *used = *scans;
            blocks.push((number, block.clone()));
            Ok(block.clone())
        });
        for (number, _) in blocks.iter().filter(|(_, block)| block.rows.is_empty()) {
            Arc::make_mut(&mut view.emptied).insert(*number);
        }
        scanned.map_err(|_| {
            let newer = newer.iter().copied().cloned().collect();
            UnreadRows(Box::new(PendingScan {
                scan: scan.clone(),
                others: Vec::new(),
                view: view.clone(),
                newer,
                blocks,
            }))
        })
    }

    /// Caches blocks, unless a merge has replaced their file.
    pub(crate) fn note_read(&mut self, fetched: &mut FetchedBlocks) {
        if !fetched.is_of(&self.view) {
            return;
        }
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
        let index = self.file.as_ref().map_or(0, |file| file.memory_bytes);
        [self.active.bytes() + self.merging.bytes(), self.cached_bytes, self.view.pinned.bytes() + index]
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.file.as_ref().map_or(0, |file| file.disk_bytes)
    }

    /// A merge that fails needs no further call.
    pub(crate) fn begin_merge(&mut self) -> RecentRows {
        let active = std::mem::take(&mut self.view.active);
        if self.merging.is_empty() {
            self.view.merging = active;
        } else {
            Arc::make_mut(&mut self.view.merging).absorb(&active);
        }
        let cached =
            self.file.iter().flat_map(|file| self.cache.keys().map(|block| file.span_of(*block))).collect();
        RecentRows { cached, changed: self.merging.clone(), bytes: self.cached_bytes + self.merging.bytes() }
    }

    /// `file` has the rows as they were when the last merge began. Gives the old table, which takes long to drop.
    pub(crate) fn end_merge(&mut self, file: Option<Arc<RowFile>>) -> Self {
        let view = RowView { file, merging: Arc::default(), emptied: Arc::default(), ..self.view.clone() };
        std::mem::replace(self, Self { view, ..Self::default() })
    }

    fn put_copies(&mut self, rows: &[SortedRow]) {
        for (key, value) in rows {
            self.layer_of(key).put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        }
    }

    fn remove(&mut self, span: RowSpan) {
        let is_merging = self.merging.rows(&span).next().is_some();
        if is_merging {
            // Scans would step through them. The merge has its own copy.
            Arc::make_mut(&mut self.view.merging).drop_rows(&span);
        }
        let has_older =
            is_merging || self.file.as_ref().is_some_and(|file| !file.blocks_in(&span).is_empty());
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

    /// Lets its read also fetch the blocks of an earlier scan.
    pub(crate) fn include(&mut self, earlier: Self) {
        let PendingScan { scan, others, .. } = *earlier.0;
        self.0.others.extend(others.into_iter().chain([scan]));
    }

    /// Whether these blocks are of the file that it reads.
    pub(crate) fn shares_file(&self, fetched: &FetchedBlocks) -> bool {
        fetched.is_of(&self.0.view)
    }

    /// Completes the scan. Gives its blocks, and those of the `further` scans. Blocks.
    pub(crate) fn read(self, further: &[RowScan]) -> io::Result<(ScannedRows, FetchedBlocks)> {
        let PendingScan { scan, others, view, newer, blocks: cached } = *self.0;
        let (newer, mut blocks) = (Vec::from_iter(&newer), BTreeMap::new());
        blocks.extend(cached.into_iter().map(|(number, block)| (number, (block, 0))));
        let mut source = |file: &RowFile, number: usize| {
            if let Some((block, _)) = blocks.get(&number) {
                return Ok(Arc::clone(block));
            }
            let (block, span) = (file.read(number)?, file.span_of(number));
            let is_changed = view.active.touches(&span) || view.merging.touches(&span);
            let block = Arc::new(if is_changed { block.without(&|key| view.hides(key)) } else { block });
            blocks.insert(number, (block.clone(), 0));
            Ok(block)
        };
        for scan in further.iter().chain(&others) {
            view.scan_from(&newer, scan, &mut source)?;
        }
        let rows = view.scan_from(&newer, &scan, &mut source)?;
        Ok((rows, FetchedBlocks { file: view.file.as_ref().map(Arc::downgrade).unwrap_or_default(), blocks }))
    }
}

impl RecentRows {
    /// Their blocks in the new file, in about as much memory as they took. Busy entities then need no read after the merge. Blocks.
    pub(crate) fn read(self, file: &Arc<RowFile>) -> io::Result<FetchedBlocks> {
        let mut fetched = FetchedBlocks { file: Arc::downgrade(file), blocks: BTreeMap::new() };
        let all = file.blocks_in(&RowSpan::of_prefix(&[]));
        let changed = all.filter(|block| self.changed.touches(&file.span_of(*block)));
        let mut bytes = 0;
        for number in self.cached.iter().flat_map(|span| file.blocks_in(span)).chain(changed) {
            if bytes >= self.bytes.min(RECENT_BYTES_MAX) {
                break;
            }
            if let Entry::Vacant(entry) = fetched.blocks.entry(number) {
                bytes += entry.insert((Arc::new(file.read(number)?), 0)).0.memory_bytes;
            }
        }
        Ok(fetched)
    }
}

impl FetchedBlocks {
    /// Adds later ones, which replace those of another file.
    pub(crate) fn add(&mut self, later: Self) {
        if self.file.ptr_eq(&later.file) { self.blocks.extend(later.blocks) } else { *self = later }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.blocks.values().map(|(block, _)| block.memory_bytes).sum()
    }

    fn is_of(&self, view: &RowView) -> bool {
        view.file.as_ref().is_some_and(|file| Arc::as_ptr(file) == self.file.as_ptr())
    }
}
