//! Room on the disk: what is appended has its place reserved before, and some is kept for what gives space back.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_protocols::small_code::CollectMap;

use crate::disk::{Disk, DiskFile};
use crate::keys::appender::{AppendKind, Appender, Newest, offset};
use crate::keys::header::{HEADER_BASE, KeysHeader};
use crate::keys::memory::view::KeysView;
use crate::keys::segment::{KeysSegment, directory, draft_path, segment_path};

/// Room is reserved for so many bytes and an eighth more, at least.
const AHEAD_MIN: u64 = 64 << 10;

impl Appender {
    /// Sees to it that so many bytes can be appended to one segment; false when there is no space.
    pub(crate) fn make_room(
        &mut self,
        view: &Mutex<KeysView>,
        bytes: u64,
        purpose: AppendKind,
    ) -> io::Result<bool> {
        let size = self.options.segment_bytes;
        if self.newest.as_ref().is_none_or(|it| it.end > it.start && it.end + bytes > size) {
            // Without space for another segment, this one grows beyond its size as long as it can.
            self.begin_segment(view)?;
        }
        let Some(newest) = &self.newest else { return Ok(false) };
        if newest.end + bytes > u64::from(u32::MAX) {
            return Ok(false);
        }
        let end = newest.end + bytes;
        let wanted = end + self.kept(purpose, end);
        Ok(wanted <= newest.reserved || self.reserve(end)? || self.extend(wanted)?)
    }

    /// Reserves the room behind `end` that is kept, if there is space; false otherwise.
    pub(crate) fn reserve(&mut self, end: u64) -> io::Result<bool> {
        let kept = end + self.kept(AppendKind::Values, end);
        // More than is wanted now: each reservation costs the next sync something.
        let ahead = self.options.segment_bytes.min(end.max(AHEAD_MIN)) / 8;
        self.short_of_space = !(self.extend(kept + ahead)? || self.extend(kept)?);
        Ok(!self.short_of_space)
    }

    fn extend(&mut self, length: u64) -> io::Result<bool> {
        let Some(newest) = &mut self.newest else { return Ok(false) };
        let has_room = length <= newest.reserved || has_space(newest.file.reserve(length))?;
        if has_room {
            newest.reserved = newest.reserved.max(length);
        }
        Ok(has_room)
    }

    /// What has to stay free behind something of this kind that ends at `end`: cleaning may have to copy nearly a whole segment. As long as there
    /// is only one, that is no more than it holds.
    pub(crate) fn kept(&self, purpose: AppendKind, end: u64) -> u64 {
        let is_only = self.newest.as_ref().is_none_or(|newest| newest.start == HEADER_BASE as u64);
        let segment = if is_only { end.min(self.options.segment_bytes) } else { self.options.segment_bytes };
        match purpose {
            AppendKind::Values => segment + segment / 8,
            AppendKind::Deletions => segment,
            AppendKind::Copies => 0,
        }
    }

    /// Begins the next segment, if there is space. This one is durable with its length before the next one has its name.
    pub(crate) fn begin_segment(&mut self, view: &Mutex<KeysView>) -> io::Result<()> {
        let number = self.newest.as_ref().map_or(1, |newest| newest.number + 1);
        if number == 1 && !has_space(self.make_directory())? {
            return Ok(());
        }
        let mut others: BTreeMap<u32, u32> = view
            .lock()
            .index
            .segments
            .iter()
            .map(|(&number, segment)| (number, segment.length))
            .collect_map();
        if let Some(newest) = &self.newest {
            others.insert(newest.number, offset(newest.end));
        }
        let header = KeysHeader { store: self.store, number, others }.encode();
        let end = header.len() as u64;
        let draft = draft_path(number);
        let wanted =
            end + self.kept(AppendKind::Values, self.newest.as_ref().map_or(end, |newest| newest.end));
        let Some((file, reserved)) = self.reserve_draft(&draft, wanted)? else {
            return Ok(());
        };
        self.end_segment(view)?;
        file.write_at(0, &header)?;
        file.sync()?;
        self.disk.rename(&draft, &segment_path(number))?;
        self.disk.sync_directory(directory())?;
        self.counters.syncs.inc();
        let mut view = view.lock();
        view.index.segments.insert(number, KeysSegment::new(&file, offset(end)));
        self.counters.segments.set(view.index.segments.len() as i64);
        self.newest = Some(Newest { number, file, start: end, end, reserved, durable: end, said: end });
        Ok(())
    }

    fn make_directory(&self) -> io::Result<()> {
        self.disk.create_directory(directory())?;
        self.disk.sync_directory(Path::new(""))
    }

    /// Makes the file of the next segment, with so many bytes. On a full disk it gets the room that this segment had kept.
    fn reserve_draft(&mut self, draft: &Path, wanted: u64) -> io::Result<Option<(Arc<dyn DiskFile>, u64)>> {
        if let Some(file) = reserved_file(&*self.disk, draft, wanted)? {
            return Ok(Some((file, wanted)));
        }
        self.flush()?;
        let Some(newest) = &mut self.newest else { return Ok(None) };
        let given = newest.reserved - newest.end;
        if given < wanted - wanted / 8 {
            return Ok(None);
        }
        newest.file.set_length(newest.end)?;
        newest.reserved = newest.end;
        let file = reserved_file(&*self.disk, draft, given)?;
        if file.is_none() {
            self.reserve(self.newest.as_ref().map_or(0, |newest| newest.end))?;
        }
        Ok(file.map(|file| (file, given)))
    }

    /// Makes the newest segment durable as it will stay: it ends with its last record.
    fn end_segment(&mut self, view: &Mutex<KeysView>) -> io::Result<()> {
        self.flush()?;
        let Some(newest) = &mut self.newest else { return Ok(()) };
        newest.file.set_length(newest.end)?;
        newest.file.sync()?;
        self.counters.syncs.inc();
        (newest.durable, newest.reserved) = (newest.end, newest.end);
        if let Some(segment) = view.lock().index.segments.get_mut(&newest.number) {
            segment.length = offset(newest.end);
        }
        Ok(())
    }
}

/// Makes an empty file with room for so many bytes; none when there is no space, or when too many files are open.
fn reserved_file(disk: &dyn Disk, path: &Path, bytes: u64) -> io::Result<Option<Arc<dyn DiskFile>>> {
    let file = match disk.open_at_once(path) {
        Ok(file) => file,
        Err(error) if is_full(&error) => return Ok(None),
        Err(error) => return Err(error),
    };
    // An earlier attempt may have left something.
    file.set_length(0)?;
    if has_space(file.reserve(bytes))? {
        return Ok(Some(Arc::from(file)));
    }
    disk.remove(path)?;
    Ok(None)
}

/// Whether there was space; other failures stay.
pub(crate) fn has_space(outcome: io::Result<()>) -> io::Result<bool> {
    match outcome {
        Ok(()) => Ok(true),
        Err(error) if is_full(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::ResourceBusy
    )
}
