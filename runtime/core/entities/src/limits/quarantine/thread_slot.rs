//! The note of each thread on whose code it runs, and what the operating system reports about that thread.
//!
//! Only a thread's first note allocates or makes a system call. A thread that runs entities belongs to one node.

use std::cell::OnceCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::Signal;

use crate::limits::quarantine::work::{UserWork, WorkSort};

thread_local! {
    /// Where this thread notes its work for the watchdog.
    static SLOT: OnceCell<Arc<ThreadSlot>> = const { OnceCell::new() };
}

/// Room for any name of an entity, and any label.
const NAME_BYTES: usize = 2_048;
/// The unit of processor time in `/proc`.
const JIFFY: Duration = Duration::from_millis(10);

/// The slots of one node, in the order of their first use.
#[derive(Default)]
pub(super) struct ThreadSlots(pub(super) Mutex<Vec<Weak<ThreadSlot>>>);

pub(super) struct ThreadSlot {
    is_running: AtomicBool,
    note: Mutex<WorkNote>,
    /// The thread's directory in `/proc`.
    directory: Option<PathBuf>,
}

#[derive(Clone, Default)]
pub(super) struct WorkNote {
    /// Counts the thread's notes.
    pub(super) number: u64,
    pub(super) entity: String,
    label: String,
    sort: WorkSort,
}

/// The work runs until this is dropped. Do not hold it across an `await`.
#[must_use]
pub(crate) struct RunningWork(());

impl ThreadSlots {
    /// `None` inside other work, which then stays noted.
    pub(super) fn enter(&self, entity: &str, work: UserWork<'_>) -> Option<RunningWork> {
        SLOT.with(|slot| {
            let slot = slot.get_or_init(|| self.register());
            if slot.is_running.load(Ordering::Relaxed) {
                return None;
            }
            let note = &mut *slot.note.lock();
            (note.number, note.sort) = (note.number + 1, work.sort);
            entity.clone_into(&mut note.entity);
            work.label.clone_into(&mut note.label);
            slot.is_running.store(true, Ordering::Relaxed);
            Some(RunningWork(()))
        })
    }

    #[cold]
    fn register(&self) -> Arc<ThreadSlot> {
        let (entity, label) = (String::with_capacity(NAME_BYTES), String::with_capacity(NAME_BYTES));
        let slot = Arc::new(ThreadSlot {
            is_running: AtomicBool::new(false),
            note: Mutex::new(WorkNote { entity, label, ..WorkNote::default() }),
            directory: fs::read_link("/proc/thread-self").ok().map(|own| Path::new("/proc").join(own)),
        });
        self.0.lock().push(Arc::downgrade(&slot));
        slot
    }
}

impl Drop for RunningWork {
    fn drop(&mut self) {
        SLOT.with(|slot| {
            if let Some(slot) = slot.get() {
                slot.is_running.store(false, Ordering::Relaxed);
            }
        });
    }
}

impl WorkNote {
    pub(super) fn work(&self) -> UserWork<'_> {
        UserWork { sort: self.sort, label: &self.label }
    }
}

impl ThreadSlot {
    /// The work that runs now.
    pub(super) fn running(&self) -> Option<WorkNote> {
        let note = self.note.try_lock()?;
        self.is_running.load(Ordering::Relaxed).then(|| note.clone())
    }

    /// Whether the thread sleeps by its own choice, and its processor time so far.
    pub(super) fn usage(&self) -> Option<(bool, Duration)> {
        let stat = self.read("stat")?;
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let time = |at: usize| Some(JIFFY * fields.get(at)?.parse::<u32>().ok()?);
        Some((*fields.first()? == "S", time(11)? + time(12)?))
    }

    /// Whether the thread is inside the handler of `SIGABRT`, which blocks that signal.
    pub(super) fn is_aborting(&self) -> Option<bool> {
        let status = self.read("status")?;
        let blocked = status.lines().find_map(|line| line.strip_prefix("SigBlk:"))?;
        Some(u64::from_str_radix(blocked.trim(), 16).ok()? >> (Signal::ABORT.as_raw() - 1) & 1 == 1)
    }

    fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.directory.as_ref()?.join(file)).ok()
    }
}
