//! Taking up the store that was found, or putting an empty one in the place of one that is damaged.
//!
//! A damaged store is set aside whole, under `keys.damaged-<n>`: nothing of it is changed. The empty one has another name, under which nothing
//! was ever acknowledged.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use synod_protocols::StoreId;
use synod_protocols::prng::Prng;

use crate::disk::Disk;
use crate::keys::appender::{Appender, Newest};
use crate::keys::counters::KeysCounters;
use crate::keys::memory::view::KeysView;
use crate::keys::open::{FoundKeys, Tail, find, io_error};
use crate::keys::options::{KeysReport, OpenKeys};
use crate::keys::segment::directory;
use crate::keys::walk::CHUNK;
use crate::keys::watermark::Flush;
use crate::log::OpenError;
use crate::log_options::{DamagedLog, SetAside};

/// Opens the store of a disk. One that is damaged is replaced, if the request says so.
pub(crate) fn open_or_replace(
    request: &OpenKeys,
) -> Result<(Appender, Mutex<KeysView>, KeysReport), OpenError> {
    let disk = &*request.disk;
    let counters = KeysCounters::new(&request.metrics);
    let aside = set_aside(disk)?;
    let (found, replaced) = match find(disk) {
        Ok(found) => (found, None),
        Err(error @ OpenError::Corrupt { .. }) => {
            counters.corruptions.inc();
            match request.damaged {
                DamagedLog::Refuse => return Err(error),
                DamagedLog::Repair => (None, Some(replace(disk, &aside, error.to_string())?)),
            }
        }
        Err(error) => return Err(error),
    };
    let aside = if replaced.is_some() { set_aside(disk)? } else { aside };
    let mut appender = Appender {
        disk: Arc::clone(&request.disk),
        options: request.options.clamped(),
        counters,
        store: name(request.seed, aside.len() as u64),
        newest: None,
        buffer: Vec::new(),
        appended: 0,
        moved: Vec::new(),
        short_of_space: false,
    };
    let (view, mut report) = (Mutex::new(KeysView::default()), KeysReport::default());
    let failed = |source| io_error("make durable what was found in", directory(), source);
    if let Some(found) = found {
        appender.store = found.newest.header.store;
        report = take_up(&mut appender, found, &view).map_err(failed)?;
    } else if replaced.is_some() {
        // The new name lasts from here on. Without space it does from the first write on.
        appender.begin_segment(&view).map_err(failed)?;
    }
    appender.counters.segments.set(view.lock().index.segments.len() as i64);
    appender.counters.torn_bytes.inc_by(report.torn_bytes);
    Ok((appender, view, KeysReport { replaced, set_aside: aside, ..report }))
}

/// Continues the newest segment. What is not proven to be durable is written again: if a sync failed before the process ended, the system holds
/// it in its cache and takes it for written.
fn take_up(appender: &mut Appender, found: FoundKeys, view: &Mutex<KeysView>) -> io::Result<KeysReport> {
    let Tail { header, file, start, end, proven, .. } = found.newest;
    // Always, and not only what looks torn: an earlier opening may have cut it in the cache alone.
    file.set_length(end)?;
    let from = proven.max(start);
    fill(end.saturating_sub(from), |at, size| {
        let mut bytes = vec![0; size];
        file.read_at(from + at, &mut bytes)?;
        file.write_at(from + at, &bytes)
    })?;
    file.sync()?;
    appender.disk.sync_directory(Path::new(""))?;
    appender.disk.sync_directory(directory())?;
    for path in &found.left {
        appender.disk.remove(path)?;
    }
    let number = header.number;
    appender.newest = Some(Newest { number, file, start, end, reserved: end, durable: end, said: from });
    appender.reserve(end)?;
    view.lock().index = found.index;
    appender.mark()?;
    appender.sync(view)?;
    appender.write_watermark(Flush::Eventually);
    Ok(found.report)
}

/// Does something to so many bytes, a piece at a time.
fn fill(bytes: u64, mut piece: impl FnMut(u64, usize) -> io::Result<()>) -> io::Result<()> {
    let mut at = 0;
    while at < bytes {
        let size = CHUNK.min(bytes - at);
        piece(at, size as usize)?;
        at += size;
    }
    Ok(())
}

/// Gives the damaged store another name.
fn replace(disk: &dyn Disk, aside: &[PathBuf], reason: String) -> Result<SetAside, OpenError> {
    let number = aside.iter().filter_map(|name| aside_number(name)).max().unwrap_or(0) + 1;
    let to = PathBuf::from(format!("keys.damaged-{number}"));
    disk.rename(directory(), &to).map_err(|source| io_error("rename", directory(), source))?;
    disk.sync_directory(Path::new("")).map_err(|source| io_error("sync", "", source))?;
    Ok(SetAside { directory: to, reason })
}

/// The directories of the stores that were set aside, and not taken away since.
fn set_aside(disk: &dyn Disk) -> Result<Vec<PathBuf>, OpenError> {
    let names = disk.list(Path::new("")).map_err(|source| io_error("list", "", source))?;
    Ok(names.into_iter().filter(|name| aside_number(name).is_some()).collect())
}

fn aside_number(name: &Path) -> Option<u64> {
    name.to_str()?.strip_prefix("keys.damaged-")?.parse().ok()
}

/// A name that is not zero, and not that of a store that was set aside, even where the seed repeats itself.
fn name(seed: u64, set_aside: u64) -> StoreId {
    let mut prng = Prng::fork(seed, set_aside);
    loop {
        let name = StoreId(prng.next_u64());
        if name != StoreId::ZERO {
            return name;
        }
    }
}
