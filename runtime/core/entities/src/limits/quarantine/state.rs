//! One node's copy of the list, with its own incidents that the first map lacks. Hosts ask it before they run code of the program.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use synod_actors::actor::{ActorSystem, number_of};
use synod_cluster::rows::{Rows, RowsError};
use synod_storage::Disk;
use tokio::sync::{Notify, watch};

use crate::limits::quarantine::list::{ENTRIES_MAX, SetAsideState, SetAsideWork, WorkList};
use crate::limits::quarantine::thread_slot::{RunningWork, ThreadSlots};
use crate::limits::quarantine::work::UserWork;
use crate::model::turn_failure::TurnRefusal;

/// The key of the list's row.
const KEY: &str = "list";
/// The file with the node's own incidents, its name while it is written, and its maximum size.
const FILE: (&str, &str, u64) = ("set-aside.json", "set-aside.new", 4 << 20);

pub(crate) struct WorkQuarantine {
    pub(super) system: ActorSystem,
    /// `None` outside a cluster. The node then has only its own list.
    pub(super) rows: Option<Rows<WorkList>>,
    pub(super) has_threads: bool,
    pub(super) slots: ThreadSlots,
    pub(super) kinds: Mutex<Vec<WatchedKind>>,
    /// Why a thread is stuck.
    pub(super) stuck: watch::Sender<Option<String>>,
    /// Told after an incident.
    pub(super) recorded: Notify,
    pub(super) has_ended: AtomicBool,
    /// Whether, in the last minute, one thread of entities was nearly always busy, and no other was half as busy.
    pub(crate) has_hot_thread: AtomicBool,
    lists: RwLock<WorkLists>,
    has_entries: AtomicBool,
    /// Held while the file is written.
    saving: Mutex<()>,
}

pub(super) struct WatchedKind {
    pub(super) name: String,
    pub(super) messages: Vec<&'static str>,
    pub(super) limit: Duration,
}

#[derive(Default)]
struct WorkLists {
    /// The row, and the index of its last write.
    shared: (WorkList, u64),
    own: WorkList,
    merged: WorkList,
}

impl WorkQuarantine {
    pub(super) fn new(system: ActorSystem, rows: Option<Rows<WorkList>>) -> Self {
        Self {
            has_threads: system.env().spawner.has_threads(),
            system,
            rows,
            slots: ThreadSlots::default(),
            kinds: Mutex::default(),
            stuck: watch::Sender::new(None),
            recorded: Notify::new(),
            has_ended: AtomicBool::new(false),
            has_hot_thread: AtomicBool::new(false),
            lists: RwLock::default(),
            has_entries: AtomicBool::new(false),
            saving: Mutex::default(),
        }
    }

    /// Notes the work for the watchdog, if it may run.
    pub(crate) fn admit(&self, entity: &str, work: UserWork<'_>) -> Result<Option<RunningWork>, TurnRefusal> {
        match self.state_of(entity, work) {
            None | Some(SetAsideState::Suspected) => Ok(self.enter(entity, work)),
            Some(SetAsideState::SetAside) => Err(TurnRefusal::SetAside),
            Some(SetAsideState::Skipped) => Err(TurnRefusal::Skipped),
        }
    }

    /// Notes the work for the watchdog.
    pub(crate) fn enter(&self, entity: &str, work: UserWork<'_>) -> Option<RunningWork> {
        if self.has_threads { self.slots.enter(entity, work) } else { None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_entries.load(Ordering::Relaxed)
    }

    pub(crate) fn state_of(&self, entity: &str, work: UserWork<'_>) -> Option<SetAsideState> {
        if self.is_empty() {
            return None;
        }
        let lists = self.lists.read();
        let entries = lists.merged.of(entity).filter(|it| work.is_covered_by(&it.work));
        entries.filter(|it| it.is_current(self.now_ms())).map(|it| it.state).max()
    }

    pub(crate) fn entries(&self) -> Vec<SetAsideWork> {
        let mut list = self.lists.read().merged.clone();
        list.expire(self.now_ms());
        list.entries
    }

    pub(super) fn limit_of(&self, kind: &str) -> Duration {
        self.kinds.lock().iter().find(|it| it.name == kind).map_or(Duration::MAX, |it| it.limit)
    }

    pub(super) fn message_id(&self, kind: &str, number: u32) -> &'static str {
        let kinds = self.kinds.lock();
        let mut ids = kinds.iter().filter(|it| it.name == kind).flat_map(|it| it.messages.iter().copied());
        ids.find(|id| number_of(id) == number).unwrap_or("a message")
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.system.env().clock.wall().as_millis() as u64
    }

    /// Logs and stores an incident of this node. Blocks.
    pub(super) fn record(&self, entry: &SetAsideWork) {
        self.change(|lists| _ = lists.own.add_incident(entry, ENTRIES_MAX));
        let SetAsideWork { entity, work, reason, .. } = entry;
        let state =
            UserWork::parse(work).and_then(|work| self.state_of(entity, work)).map(SetAsideState::as_str);
        tracing::error!(node = %self.system.name(), entity, work, state, "{reason}: see `synod entities set-aside`");
        self.recorded.notify_one();
        self.system.env().disk.iter().for_each(|disk| self.save(&**disk));
    }

    /// Reads the list in the first map, adds this node's incidents, and lets `edit` change it. `edit` runs again after a conflict.
    pub(crate) async fn update(
        self: &Arc<Self>,
        edit: &mut (dyn FnMut(&mut WorkList) + Send),
    ) -> Result<(), RowsError> {
        let own = self.lists.read().own.clone();
        if let Some(rows) = &self.rows {
            let mut added = Vec::new();
            let merge = |stored: Option<WorkList>, index| {
                let mut list = stored.unwrap_or_default();
                list.expire(self.now_ms());
                added.clone_from(&own.entries);
                added.retain(|entry| list.add_incident(entry, ENTRIES_MAX));
                edit(&mut list);
                // A row that exists stays, so that its index only grows.
                Ok::<_, RowsError>((index > 0 || !list.entries.is_empty()).then_some(list))
            };
            let (list, index) = rows.try_update_indexed(KEY, merge).await??;
            self.change(|lists| {
                lists.own.entries.retain(|entry| !added.contains(entry));
                if index >= lists.shared.1 {
                    lists.shared = (list.unwrap_or_default(), index);
                }
            });
        } else {
            self.change(|lists| edit(&mut lists.own));
        }
        if self.has_threads && own != self.lists.read().own {
            let this = self.clone();
            let save = move |disk: &dyn Disk| {
                this.save(disk);
                Ok(())
            };
            // Without a worker, the next start adds the incidents again.
            let _ = self.system.env().on_disk("set-aside", save).await;
        }
        Ok(())
    }

    /// Reads the incidents that an earlier process has left. Blocks.
    pub(super) fn load(&self, disk: &dyn Disk) -> io::Result<()> {
        let file = match disk.open(Path::new(FILE.0), false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        let mut bytes = vec![0; file.length()?.min(FILE.2) as usize];
        file.read_at(0, &mut bytes)?;
        let WorkList { entries } = serde_json::from_slice(&bytes)?;
        self.change(|lists| entries.iter().for_each(|entry| _ = lists.own.add(entry, ENTRIES_MAX)));
        Ok(())
    }

    fn change(&self, change: impl FnOnce(&mut WorkLists)) {
        let (lists, now_ms) = (&mut *self.lists.write(), self.now_ms());
        lists.own.expire(now_ms);
        change(lists);
        lists.merged.clone_from(&lists.shared.0);
        lists.merged.expire(now_ms);
        lists.own.entries.iter().for_each(|entry| _ = lists.merged.add_incident(entry, usize::MAX));
        self.has_entries.store(!lists.merged.entries.is_empty(), Ordering::Relaxed);
    }

    /// It has to outlast only the process, so it is not synced.
    fn save(&self, disk: &dyn Disk) {
        let _saving = self.saving.lock();
        let write = || -> io::Result<()> {
            let bytes = serde_json::to_vec(&self.lists.read().own)?;
            let file = disk.open(Path::new(FILE.1), true)?;
            file.set_length(0)?;
            file.write_at(0, &bytes)?;
            disk.rename(Path::new(FILE.1), Path::new(FILE.0))
        };
        if let Err(error) = write() {
            tracing::error!(node = %self.system.name(), %error, "cannot store which work is set aside");
        }
    }
}
