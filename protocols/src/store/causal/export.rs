//! Gives another replica a snapshot page by page, while writes go on: a key that changes is copied first.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::protocol::Outbox;
use crate::store::causal::message::Message;
use crate::store::causal::peer::OutgoingSnapshot;
use crate::store::causal::record::{SnapshotPage, VALUES, bytes_of, listed_keys, listing_start};
use crate::store::causal::state::{Causal, KeyTask, ReadPurpose};
use crate::store::version::Sibling;
use crate::types::{NodeId, WriteId};

/// Maximum number of snapshots that are given at a time.
const EXPORTS_MAX: usize = 4;
/// Maximum number of keys that are listed for a page.
const PAGE_KEYS_MAX: usize = 2_048;
/// The copies of changed keys may take this much if the log is smaller. Beyond both, the transfer ends.
const ORIGINAL_BYTES_MIN: usize = 4 << 20;

impl Causal {
    pub(super) fn on_copy(&mut self, from: NodeId, transfer: u64, after: Option<Bytes>) {
        let others = self.peers.iter().filter(|(node, peer)| **node != from && peer.export.is_some());
        // While writes are applied again after a crash, the keys are ahead of `applied`.
        let is_redoing = matches!(self.tasks.front(), Some(KeyTask::Redo(_)));
        let may_begin = others.count() < EXPORTS_MAX && self.is_serving() && !is_redoing;
        let Some(peer) = self.peers.get_mut(&from) else { return };
        if after.is_none() && may_begin && peer.export.as_ref().is_none_or(|it| it.transfer != transfer) {
            self.last_export += 1;
            peer.export = Some(OutgoingSnapshot {
                transfer,
                number: self.last_export,
                clock: self.applied.clone(),
                stamp: self.stamp,
                write: self.unsynced.back().map_or(WriteId::ZERO, |(write, ..)| *write),
                cursor: None,
                originals: BTreeMap::new(),
                original_bytes: 0,
                page: None,
                is_page_wanted: false,
                page_keys: 16,
                asked: self.tick,
            });
        }
        let Some(export) = peer.export.as_mut().filter(|it| it.transfer == transfer) else { return };
        export.asked = self.tick;
        if export.page.is_none() && after >= export.cursor {
            while let Some(first) =
                export.originals.first_entry().filter(|it| Some(it.key()) <= after.as_ref())
            {
                export.original_bytes -= bytes_of(first.key(), first.get());
                first.remove();
            }
            (export.cursor, export.is_page_wanted) = (after, true);
        }
    }

    /// Copies a key that is about to change into the snapshots that have yet to send it.
    pub(super) fn keep_for_exports(&mut self, key: &Bytes, siblings: &[Sibling]) {
        for peer in self.peers.values_mut() {
            let Some(export) = &mut peer.export else { continue };
            if Some(key) > export.cursor.as_ref() && !export.originals.contains_key(key) {
                export.original_bytes += bytes_of(key, siblings);
                export.originals.insert(key.clone(), siblings.to_vec());
            }
            peer.export.take_if(|it| it.original_bytes > self.config.log_bytes.max(ORIGINAL_BYTES_MIN));
        }
    }

    /// Lists the keys of the pages that are wanted. A listing shows only what is durable.
    pub(super) fn continue_exports(&mut self, out: &mut Outbox<Self>) {
        let mut listings = Vec::new();
        for (node, peer) in &mut self.peers {
            if let Some(export) = &mut peer.export
                && export.is_page_wanted
                && export.write <= self.durable_write
            {
                (export.page, export.is_page_wanted) = (Some((SnapshotPage::default(), 0)), false);
                let start = listing_start(VALUES, export.cursor.as_ref());
                listings.push((*node, export.number, start, export.page_keys));
            }
        }
        for (node, number, start, limit) in listings {
            out.list(self.read_for(ReadPurpose::Export(node, number, limit)), start, limit);
        }
    }

    pub(super) fn on_export_keys(&mut self, to: NodeId, number: u64, limit: usize, listed: &[Bytes]) {
        let Some(export) = self.export(to, number) else { return };
        let Some((page, _)) = &mut export.page else { return };
        let mut keys: BTreeSet<Bytes> = listed_keys(VALUES, listed).into_iter().collect();
        page.until = keys.last().filter(|_| keys.len() == limit).cloned();
        let is_in_page = |key: &&Bytes| page.until.as_ref().is_none_or(|until| *key <= until);
        keys.extend(export.originals.keys().take_while(is_in_page).cloned());
        for key in keys {
            self.queue(KeyTask::Export { to, number, key });
        }
        self.queue(KeyTask::SendPage { to, number });
    }

    pub(super) fn export_key(&mut self, to: NodeId, number: u64, key: Bytes) {
        let (present, page_bytes) = (self.siblings(&key).to_vec(), self.config.page_bytes);
        let Some(export) = self.export(to, number) else { return };
        let Some((page, bytes)) = &mut export.page else { return };
        let siblings = export.originals.get(&key).cloned().unwrap_or(present);
        if *bytes < page_bytes && !siblings.is_empty() {
            *bytes += bytes_of(&key, &siblings);
            if *bytes >= page_bytes {
                page.until = Some(key.clone());
            }
            page.entries.push((key, siblings));
        }
    }

    pub(super) fn send_page(&mut self, to: NodeId, number: u64, out: &mut Outbox<Self>) {
        let Some(export) = self.export(to, number) else { return };
        let Some((page, _)) = export.page.take() else { return };
        export.page_keys = (2 * page.entries.len()).clamp(2, PAGE_KEYS_MAX);
        if !export.originals.is_empty() {
            out.reached("causal: keys change during a snapshot");
        }
        let (after, clock) = (export.cursor.clone(), export.clock.clone());
        // The snapshot is durable.
        out.send_early(to, Message::Page { after, clock, stamp: export.stamp, page });
    }

    fn export(&mut self, to: NodeId, number: u64) -> Option<&mut OutgoingSnapshot> {
        self.peers.get_mut(&to)?.export.as_mut().filter(|export| export.number == number)
    }
}
