//! Reads a snapshot page by page, while writes go on: a key that changes is copied first.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use bytes::Bytes;

use crate::protocol::Outbox;
use crate::store::causal::command::{CausalReply, Error};
use crate::store::causal::message::Message;
use crate::store::causal::peer::{OutgoingSnapshot, SILENCE_TICKS, SnapshotReader};
use crate::store::causal::record::{SnapshotPage, VALUES, bytes_of, listed_keys, listing_start};
use crate::store::causal::state::{Causal, KeyTask, ReadPurpose};
use crate::store::version::Sibling;
use crate::types::WriteId;

/// Maximum number of snapshots that are given to replicas at a time, and to clients.
const EXPORTS_MAX: usize = 4;
/// A client may pause for so many intervals between two pages.
const CLIENT_TICKS: u64 = 40 * SILENCE_TICKS;
/// Maximum number of keys that are listed for a page.
const PAGE_KEYS_MAX: usize = 2_048;
/// The copies of changed keys may take this much if the log is smaller. Beyond both, the transfer ends.
const ORIGINAL_BYTES_MIN: usize = 4 << 20;

impl Causal {
    pub(super) fn may_export(&self) -> bool {
        // While writes are applied again after a crash, the keys are ahead of `applied`.
        self.is_serving() && !matches!(self.tasks.front(), Some(KeyTask::Redo(_)))
    }

    pub(super) fn begin_export(&mut self, reader: SnapshotReader, transfer: u64) -> &mut OutgoingSnapshot {
        self.last_export += 1;
        self.exports.remove(&reader);
        self.exports.entry(reader, || OutgoingSnapshot {
            transfer,
            number: self.last_export,
            clock: self.applied.clone(),
            stamp: self.stamp,
            collected: self.fence.collected.clone(),
            write: self.unsynced.back().map_or(WriteId::ZERO, |(write, ..)| *write),
            cursor: None,
            originals: BTreeMap::new(),
            original_bytes: 0,
            page: None,
            is_page_wanted: false,
            finished: None,
            page_keys: 16,
            asked: self.tick,
        })
    }

    pub(super) fn expire_exports(&mut self) {
        self.exports.retain(|reader, export| {
            let limit =
                if matches!(reader, SnapshotReader::Client(_)) { CLIENT_TICKS } else { SILENCE_TICKS };
            self.tick < export.asked + limit
        });
    }

    /// The answer to a client's request for a page, once there is one.
    pub(super) fn take_page(&mut self, id: u64, after: Option<&Bytes>) -> Option<CausalReply> {
        let reader = SnapshotReader::Client(id);
        let finished = match self.exports.get_mut(&reader) {
            Some(export) => export.finished.take().filter(|_| export.cursor.as_ref() == after),
            None if after.is_some() => return Some(CausalReply::Failed(Error::SnapshotEnded)),
            None => None,
        };
        let Some(SnapshotPage { entries, until, .. }) = finished else {
            self.on_copy(reader, id, after.cloned());
            return None;
        };
        if until.is_none() {
            self.exports.remove(&reader);
        }
        let values =
            |siblings: &[Sibling]| self.visible(siblings).filter_map(|it| it.value.clone()).collect();
        let entries = entries.into_iter().map(|(key, siblings)| (key, values(&siblings))).collect();
        Some(CausalReply::Page { entries, until })
    }

    pub(super) fn on_copy(&mut self, from: SnapshotReader, transfer: u64, after: Option<Bytes>) {
        if matches!(from, SnapshotReader::Replica(node) if !self.peers.contains_key(&node)) {
            return;
        }
        if after.is_none()
            && self.may_export()
            && self.exports.get(&from).is_none_or(|it| it.transfer != transfer)
        {
            let others = self
                .exports
                .iter()
                .filter(|(it, _)| **it != from && discriminant(*it) == discriminant(&from));
            let is_full = others.clone().count() >= EXPORTS_MAX;
            // A client that gives up leaves its snapshot behind.
            let idle = others
                .filter(|(_, it)| is_full && self.tick > it.asked + SILENCE_TICKS)
                .map(|(it, _)| *it)
                .next();
            if !is_full || idle.and_then(|idle| self.exports.remove(&idle)).is_some() {
                self.begin_export(from, transfer);
            }
        }
        let Some(export) = self.exports.get_mut(&from).filter(|it| it.transfer == transfer) else { return };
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
        self.exports.retain(|_, export| {
            if Some(key) > export.cursor.as_ref() && !export.originals.contains_key(key) {
                export.original_bytes += bytes_of(key, siblings);
                export.originals.insert(key.clone(), siblings.to_vec());
            }
            export.original_bytes <= self.config.log_bytes.max(ORIGINAL_BYTES_MIN)
        });
    }

    /// Lists the keys of the pages that are wanted. A listing shows only what is durable.
    pub(super) fn continue_exports(&mut self, out: &mut Outbox<Self>) {
        let mut listings = Vec::new();
        for (reader, export) in &mut self.exports {
            if export.is_page_wanted && export.write <= self.durable_write {
                (export.page, export.is_page_wanted) = (Some((SnapshotPage::default(), 0)), false);
                let start = listing_start(VALUES, export.cursor.as_ref());
                listings.push((*reader, export.number, start, export.page_keys));
            }
        }
        for (reader, number, start, limit) in listings {
            out.list(self.read_for(ReadPurpose::Export(reader, number, limit)), start, limit);
        }
    }

    pub(super) fn on_export_keys(&mut self, to: SnapshotReader, number: u64, limit: usize, listed: &[Bytes]) {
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

    pub(super) fn export_key(&mut self, to: SnapshotReader, number: u64, key: Bytes) {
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

    pub(super) fn send_page(&mut self, to: SnapshotReader, number: u64, out: &mut Outbox<Self>) {
        let Some(export) = self.export(to, number) else { return };
        let Some((mut page, _)) = export.page.take() else { return };
        export.page_keys = (2 * page.entries.len()).clamp(2, PAGE_KEYS_MAX);
        if !export.originals.is_empty() {
            out.reached("causal: keys change during a snapshot");
        }
        match to {
            SnapshotReader::Replica(node) => {
                let (after, clock) = (export.cursor.clone(), export.clock.clone());
                page.collected = Some(export.collected.clone()).filter(|it| !it.dots.dots().is_empty());
                // The snapshot is durable.
                out.send_early(node, Message::Page { after, clock, stamp: export.stamp, page });
            }
            SnapshotReader::Client(_) => {
                export.finished = Some(page);
                self.has_news = true;
            }
            SnapshotReader::Question => self.send_question(page, out),
            SnapshotReader::Answer(node) => self.send_answer(node, page, out),
        }
    }

    fn export(&mut self, to: SnapshotReader, number: u64) -> Option<&mut OutgoingSnapshot> {
        self.exports.get_mut(&to).filter(|export| export.number == number)
    }
}
