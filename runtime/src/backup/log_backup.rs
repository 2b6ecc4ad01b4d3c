//! One node's handle of a continuous backup: it pins the logs of all members, and takes segments. It stores nothing.

use std::collections::BTreeSet;
use std::fmt;
use std::pin::pin;
use std::time::Duration;

use futures_util::TryStreamExt;
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_cluster::backup_parts::exports::Exports;
use synod_cluster::backup_parts::messages::{PinLogs, PinSettings, SavedMarks};
use synod_cluster::backup_parts::pin_upkeep::{PIN_LEASE, pin_logs, unsaved_since_ms};
use synod_cluster::backup_parts::remote_export::server;
use synod_cluster::node::{BackupError, ENTITIES, Node};
use synod_cluster::registers::{REGISTER_PARTS, is_empty_frame};
use synod_cluster::replicated::split_variant;
use synod_macros::boxed;
use synod_protocols::vec_map::VecMap;
use synod_storage::{GroupMark, LogMarks, SegmentHeader};
use synod_wire::error::Cause;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::backup::coordinator::open_at;
use crate::backup::listing::{PartSource, parts_at};
use crate::backup::log_cut::{MarkedCut, MemberProgress, discontinuity, mark, service_of};
use crate::backup::segment_source::{BackupSegment, LogCut, open_segment};

/// How long a member may take to answer, before the round goes on without it.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a segment waits to learn whether a store of registers is unused, and the pause between two rounds of its members.
const STORE_WAIT: Duration = Duration::from_secs(8);
const STORE_PAUSE: Duration = Duration::from_millis(200);
/// After so many cuts, hosts that were too slow for a pause are tried again. Each try may cost their writers one pause.
const SLOW_CUTS: u32 = 64;

/// The settings of `log_backup`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogBackupOptions {
    /// Maximum size of the unsaved entries that one node keeps. Default 1 GiB.
    pub bytes_max: u64,
    /// How long a purge waits for the segment with its entries. Default 60 s.
    pub purge_wait: Duration,
    /// Parts to leave out.
    pub skip: BTreeSet<String>,
}

impl Default for LogBackupOptions {
    fn default() -> Self {
        Self { bytes_max: 1 << 30, purge_wait: Duration::from_secs(60), skip: BTreeSet::new() }
    }
}

/// A continuous backup to one place. While a handle of it lives on any member, all members keep the entries that the place lacks.
pub struct LogBackup {
    system: ActorSystem,
    settings: PinSettings,
    skip: BTreeSet<String>,
    history: Mutex<CutHistory>,
    /// Ends the task that renews the pins.
    _renewal: oneshot::Sender<()>,
}

/// What earlier rounds have learned.
#[derive(Default)]
struct CutHistory {
    cuts: u32,
    /// The attempts in which the hosts of the shards were too slow.
    slow: u32,
    /// The stores of registers that hold data.
    used_stores: Vec<String>,
    /// Those of the last segment. They stay if a member does not list its parts.
    uncovered: Vec<String>,
}

/// Pins the logs of all members for a place, until two minutes after its last handle was dropped.
#[must_use]
pub fn log_backup(node: &Node, place: &str, options: LogBackupOptions) -> LogBackup {
    let LogBackupOptions { bytes_max, purge_wait, skip } = options;
    let purge_wait_ms = purge_wait.as_millis() as u64;
    let settings = PinSettings { place: place.to_owned(), bytes_max, purge_wait_ms };
    let (system, request) = (node.system().clone(), PinLogs { settings: settings.clone(), saved: None });
    pin_logs(node, request.clone());
    let (renewal, mut dropped) = oneshot::channel();
    node.system().core.run(0, async move {
        while timeout(PIN_LEASE / 8, &mut dropped).await.is_err() && Node::around(&system).is_some() {
            // The next cut reports a member of an earlier release.
            drop(pin_everywhere(&system, &request).await);
        }
    });
    let (system, history) = (node.system().clone(), Mutex::default());
    LogBackup { system, settings, skip, history, _renewal: renewal }
}

impl LogBackup {
    /// Begins a chain: takes a cut, and gives a segment without entries. Confirm it like any other, and take its base afterwards.
    ///
    /// # Errors
    /// [`BackupError`] if a shard or the first map does not answer, or a member runs an earlier release.
    #[boxed]
    pub async fn begin(&self) -> Result<BackupSegment, BackupError> {
        let node = self.node()?;
        let progress = self.pin(None).await?;
        let empty = LogMarks { timeline: Exports::new_id(&node), ..LogMarks::default() };
        let cut = self.mark(&node, &progress, &empty).await?;
        let after = LogMarks { taken_ms: 0, ..cut.marks.clone() };
        match self.segment(&node, &progress, after, cut).await? {
            LogCut::Segment(segment) => Ok(segment),
            LogCut::Unchanged | LogCut::NeedsBase(_) => {
                Err(BackupError::of("a replica refused an empty range"))
            }
        }
    }

    /// Moves the pins to the marks of the last stored segment, and takes the next one. It wakes no group unless something was written.
    ///
    /// # Errors
    /// As [`LogBackup::begin`]. Try again with the same marks.
    #[boxed]
    pub async fn cut(&self, saved: &LogMarks) -> Result<LogCut, BackupError> {
        let node = self.node()?;
        let progress = self.pin(Some(saved)).await?;
        let mut changed = saved.groups.clone();
        for part in progress.machines(saved, &self.skip) {
            if saved.index_of(&part, 0).is_none() {
                changed.push(GroupMark { part, ..GroupMark::default() });
            }
        }
        changed.retain(|group| progress.has_changed(group));
        if changed.is_empty() {
            return Ok(LogCut::Unchanged);
        }
        let cut = self.mark(&node, &progress, saved).await?;
        if let Some(reason) = discontinuity(saved, &cut.marks) {
            return Ok(LogCut::NeedsBase(reason));
        }
        if changed.iter().any(|it| cut.marks.index_of(&it.part, it.section) > Some(it.index)) {
            return self.segment(&node, &progress, saved.clone(), cut).await;
        }
        match changed.iter().find(|it| cut.behind.contains(&it.part)) {
            Some(group) => Err(BackupError::Failed(format!("{} has no leader that answers", group.part))),
            None => Ok(LogCut::Unchanged),
        }
    }

    /// Takes a segment if a part that only full backups have is not among `named`, although no log may have grown.
    ///
    /// A restore learns of such a part only from a segment.
    pub(super) async fn cut_for_uncovered(
        &self,
        saved: &LogMarks,
        named: &[String],
    ) -> Result<LogCut, BackupError> {
        let node = self.node()?;
        let progress = self.pin(Some(saved)).await?;
        if self.uncovered(&node, &progress, saved).await.iter().all(|it| named.contains(it)) {
            return Ok(LogCut::Unchanged);
        }
        let cut = self.mark(&node, &progress, saved).await?;
        match discontinuity(saved, &cut.marks) {
            Some(reason) => Ok(LogCut::NeedsBase(reason)),
            None => self.segment(&node, &progress, saved.clone(), cut).await,
        }
    }

    /// Moves the pins to the marks of a segment that is stored. Members that miss this learn it from the next cut.
    #[boxed]
    pub async fn confirm(&self, saved: &LogMarks) {
        drop(self.pin(Some(saved)).await);
    }

    /// The time of the oldest write in this node's replicas that the place lacks, in milliseconds since 1970. It asks no other node.
    #[must_use]
    pub fn unsaved_since_ms(&self) -> Option<u64> {
        unsaved_since_ms(&self.node().ok()?, &self.settings.place)
    }

    fn node(&self) -> Result<Node, BackupError> {
        Node::around(&self.system).ok_or_else(|| BackupError::of("the node shuts down"))
    }

    async fn pin(&self, saved: Option<&LogMarks>) -> Result<MemberProgress, BackupError> {
        let saved = saved.map(|saved| SavedMarks {
            taken_ms: saved.taken_ms,
            groups: saved.groups.iter().map(|it| (service_of(it), it.index.0)).collect(),
        });
        pin_everywhere(&self.system, &PinLogs { settings: self.settings.clone(), saved }).await
    }

    async fn mark(
        &self,
        node: &Node,
        progress: &MemberProgress,
        saved: &LogMarks,
    ) -> Result<MarkedCut, BackupError> {
        let mut slow = self.history.lock().slow;
        let cut = mark(node, progress, progress.machines(saved, &self.skip), saved, &mut slow).await;
        let mut history = self.history.lock();
        history.cuts = (history.cuts + 1) % SLOW_CUTS;
        history.slow = if history.cuts == 0 { 0 } else { slow };
        cut
    }

    async fn segment(
        &self,
        node: &Node,
        progress: &MemberProgress,
        after: LogMarks,
        MarkedCut { marks, is_moment, mut behind }: MarkedCut,
    ) -> Result<LogCut, BackupError> {
        behind.retain(|part| marks.index_of(part, 0).is_some());
        let uncovered = self.uncovered(node, progress, &marks).await;
        let header = SegmentHeader {
            cluster: self.system.core.settings.cluster.clone(),
            identity: node.cluster().map_err(BackupError::of)?.identity().unwrap_or_default(),
            node: node.name().to_string(),
            program: env!("CARGO_PKG_VERSION").to_owned(),
            after,
            marks,
            is_moment,
            uncovered,
            behind,
        };
        open_segment(node, progress, header).await
    }

    /// The parts that the members list, and that have no mark.
    async fn uncovered(&self, node: &Node, progress: &MemberProgress, marks: &LogMarks) -> Vec<String> {
        let listings = progress.0.iter().map(|(member, _)| timeout(TIMEOUT, parts_at(node, member)));
        let listings = join_all(listings).await;
        let (mut parts, mut stores, mut is_complete) = (BTreeSet::new(), VecMap::new(), true);
        for ((member, _), listed) in progress.0.iter().zip(listings) {
            let Ok(Ok(names)) = listed else {
                is_complete = false;
                continue;
            };
            for name in names {
                let part = split_variant(&name).0.to_owned();
                if part.starts_with(REGISTER_PARTS) {
                    stores.entry(part.clone(), Vec::new).push((member.clone(), name));
                }
                parts.insert(part);
            }
        }
        // Every cluster has a store of registers, and few use it.
        let mut empty = BTreeSet::new();
        for (part, sources) in stores {
            if self.is_unused(node, &part, &sources).await {
                empty.insert(part);
            }
        }
        let mut history = self.history.lock();
        if !is_complete {
            parts.extend(std::mem::take(&mut history.uncovered));
        }
        parts.retain(|part| part != ENTITIES && !empty.contains(part) && marks.index_of(part, 0).is_none());
        history.uncovered = parts.into_iter().collect();
        history.uncovered.clone()
    }

    /// A store that no member can examine counts as used, and a restore of that point needs `--accept-loss`. So a slow store gets
    /// time, unless the last segment has named it already.
    async fn is_unused(&self, node: &Node, part: &str, sources: &[PartSource]) -> bool {
        let is_named = self.history.lock().uncovered.iter().any(|it| it == part);
        let wait = if is_named { Duration::ZERO } else { STORE_WAIT };
        let (until, limit) = (Instant::now() + wait, wait.max(TIMEOUT) / 2);
        loop {
            for source in sources {
                if let Some(has_registers) = self.has_registers(node, source, limit).await {
                    return !has_registers;
                }
            }
            if Instant::now() >= until {
                return false;
            }
            sleep(STORE_PAUSE).await;
        }
    }

    /// `None` if this member cannot tell. `limit` is the time for each of its answers.
    async fn has_registers(&self, node: &Node, source: &PartSource, limit: Duration) -> Option<bool> {
        if self.history.lock().used_stores.contains(&source.1) {
            return Some(true);
        }
        let exports = open_at(node, source, Instant::now() + limit).await.ok()??;
        let mut frames = pin!(exports.data(&source.0, 0));
        while let Some(frame) = timeout(limit, frames.try_next()).await.ok()?.ok()? {
            if !is_empty_frame(&frame) {
                self.history.lock().used_stores.push(source.1.clone());
                return Some(true);
            }
        }
        Some(false)
    }
}

impl fmt::Debug for LogBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogBackup").field("place", &self.settings.place).finish_non_exhaustive()
    }
}

/// Sends a pin to this node and to all linked members.
async fn pin_everywhere(system: &ActorSystem, request: &PinLogs) -> Result<MemberProgress, BackupError> {
    let mut members = vec![system.name().to_string()];
    members.extend(system.members().iter().map(ToString::to_string));
    let servers: Vec<_> = members.iter().map(|member| server(system, member)).collect();
    let answers =
        join_all(servers.iter().map(|it| it.ask(request.clone()).deadline(TIMEOUT).into_future())).await;
    let mut progress = Vec::new();
    for (member, answer) in members.into_iter().zip(answers) {
        match answer {
            Ok(groups) => progress.push((member, groups)),
            Err(error) if error.cause == Cause::Unsupported => {
                return Err(BackupError::Failed(format!(
                    "{member} cannot keep its log for a backup: upgrade it"
                )));
            }
            Err(_) => {}
        }
    }
    Ok(MemberProgress(progress))
}
