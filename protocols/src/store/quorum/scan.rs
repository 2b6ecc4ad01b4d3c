//! Reads ranges of records page by page, and builds the Merkle tree from them after a start.

use bytes::Bytes;

use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::record::KeyRange;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{KeyAction, PageScan, ScanPurpose};
use crate::types::RequestId;

/// Maximum number of records in a page.
const PAGE_KEYS: usize = 128;
/// A page ends with the record that takes it to this size.
const PAGE_BYTES: usize = 256 << 10;
/// Maximum number of records that one scan reads at a time.
const READS_MAX: usize = 16;

impl QuorumStore {
    /// Builds the tree from nothing. Requests are served meanwhile.
    pub(super) fn begin_load(&mut self, out: &mut Effects) {
        self.table.unload();
        self.scans.clear();
        self.begin_scan(ScanPurpose::Load, KeyRange::default(), out);
    }

    pub(super) fn begin_scan(&mut self, purpose: ScanPurpose, range: KeyRange, out: &mut Effects) {
        let id = self.next_id();
        out.list(RequestId(id), range.after.clone(), PAGE_KEYS);
        let (unread, entries) = Default::default();
        self.scans.insert(id, PageScan { purpose, range, unread, reading: 0, last: None, entries, bytes: 0 });
    }

    pub(super) fn on_listed(&mut self, id: u64, mut keys: Vec<Bytes>, out: &mut Effects) {
        let Some(scan) = self.scans.get_mut(&id) else { return };
        keys.retain(|key| scan.range.upto.as_ref().is_none_or(|upto| key <= upto));
        scan.last = keys.get(PAGE_KEYS - 1).cloned();
        scan.unread = keys.into();
        self.continue_scan(id, out);
    }

    pub(super) fn on_scanned(&mut self, id: u64, key: &KeyPosition, out: &mut Effects) {
        let since = self.meta.valid_since();
        let Some(scan) = self.scans.get_mut(&id) else { return };
        scan.reading -= 1;
        if matches!(scan.purpose, ScanPurpose::Load) {
            self.table.count(key, since);
        } else {
            let (stored, _) = self.table.get(key, since);
            scan.bytes += stored.versions.bytes();
            scan.entries.push((key.clone(), stored.versions));
        }
        if self.table.is_void(key, since) {
            out.reached("store: a record from before the node joined again was discarded");
            self.remove(key, out);
        } else if since < self.meta.since {
            // Earlier releases discard a record with another `since`.
            let (stored, _) = self.table.get(key, since);
            if stored.since < self.meta.since && !stored.versions.is_empty() {
                self.store(key, stored, out);
            }
        }
        self.continue_scan(id, out);
    }

    fn continue_scan(&mut self, id: u64, out: &mut Effects) {
        let Some(scan) = self.scans.get_mut(&id).filter(|scan| scan.reading == 0) else { return };
        if scan.bytes < PAGE_BYTES && !scan.unread.is_empty() {
            scan.reading = scan.unread.len().min(READS_MAX);
            for key in scan.unread.drain(..scan.reading).collect::<Vec<_>>() {
                self.access(KeyPosition(key), KeyAction::Scan(id), out);
            }
        } else if let Some(scan) = self.scans.remove(&id) {
            self.end_scan(scan, out);
        }
    }

    fn end_scan(&mut self, scan: PageScan, out: &mut Effects) {
        let PageScan { purpose, range, mut last, mut entries, .. } = scan;
        entries.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        let mut bytes = 0;
        let full_at = entries.iter().position(|(_, versions)| {
            bytes += versions.bytes();
            bytes >= PAGE_BYTES
        });
        if let Some(at) = full_at {
            last = Some(entries[at].0.0.clone());
            entries.truncate(at + 1);
        }
        entries.retain(|(_, versions)| !versions.is_empty());
        let rest = last.clone().map(|after| KeyRange { after, upto: range.upto.clone() });
        match purpose {
            ScanPurpose::Load => {
                self.table.loaded(last);
                if let Some(rest) = rest {
                    self.begin_scan(ScanPurpose::Load, rest, out);
                }
            }
            ScanPurpose::Have(step) => self.pull(step, &entries, rest, out),
            ScanPurpose::Serve { to, id, have } => self.serve_page((to, id), have, entries, last, out),
            ScanPurpose::Sweep => self.push_page(entries, rest, out),
        }
    }
}
