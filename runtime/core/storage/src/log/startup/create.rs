//! Making a log where there is none.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;

use synod_protocols::StoreId;
use synod_protocols::prng::Prng;

use super::scan::io_error;
use crate::disk::Disk;
use crate::log::counters::LogCounters;
use crate::log::engine::{CleaningProgress, Engine, LogHead, begin_segment, reserve};
use crate::log::fault::OpenError;
use crate::log::index::Index;
use crate::log::record::{LogFileHeader, SEGMENT_HEADER};
use crate::log::segment::directory;
use crate::log_options::LogOptions;

/// Makes a log, with a name drawn from `seed`.
pub(crate) fn create(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
    seed: u64,
    counters: &LogCounters,
) -> Result<Engine, OpenError> {
    const FIRST: u64 = 1;
    // Zero would mean that there is none.
    let store = StoreId(Prng::fork(seed, 0x5704E).next_u64().max(1));
    let header = LogFileHeader {
        store,
        number: FIRST,
        first_sequence: 1,
        durable: 0,
        oldest: FIRST,
        previous: 0,
        capacity: options.segment_bytes,
    };
    let made = || {
        disk.create_directory(directory())?;
        disk.sync_directory(Path::new(""))?;
        let spare = reserve(&**disk, FIRST, options.segment_bytes)?;
        begin_segment(&**disk, spare, &header)
    };
    let segment = made().map_err(|source| io_error("make the log in", directory().into(), source))?;
    let head = LogHead {
        segment: FIRST,
        capacity: segment.capacity,
        offset: SEGMENT_HEADER,
        sequence: 0,
        checksum: 0,
        durable: 0,
        unsaid: 0,
    };
    Ok(Engine {
        disk: Arc::clone(disk),
        options,
        counters: counters.clone(),
        store,
        segments: BTreeMap::from([(FIRST, segment)]),
        head,
        buffer: Vec::new(),
        spares: VecDeque::new(),
        index: Index::default(),
        zeroed: 0,
        cleaning: CleaningProgress { oldest: FIRST, ..CleaningProgress::default() },
    })
}
