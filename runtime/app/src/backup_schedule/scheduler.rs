//! The task that takes a backup when one is due, and the service and metrics that report on it.

use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix_web::web::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture, ready};
use synod::env::Clock;
use synod::internal::{BaseStart, ContinuousBackup, PlaceMonitor};
use synod::node::{Node, NodeOperations, Problem, Service};
use synod::services::backup::{BackupError, ClusterBackup, ClusterBackupOptions};
use synod::telemetry::{Counter, Gauge};
use synod_commands::backup::{BackupLocation, CLOCK_OFFSET_MAX, PIECES_MAX, on_thread};
use synod_commands::failure::Failure;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{sleep, timeout};

use super::directory::BackupDirectory;
use super::settings::{SECTION, ScheduleSettings};
use super::status::ScheduleStatus;
use crate::feature::Feature;

/// The time that the other nodes get to start their services, unless the interval is shorter.
const START_DELAY: Duration = Duration::from_secs(10);
/// The pause after a failure. It doubles with each further one, and never exceeds the interval.
const RETRY_FIRST: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// The same after an incomplete backup.
const REPEAT_FIRST: Duration = Duration::from_secs(60);
/// A node whose backup was incomplete waits so much longer than the others, which may reach more members.
const REPEAT_DELAY: Duration = Duration::from_secs(2);
/// How long a node waits for the lock if no other node writes its backups, unless half the interval is shorter.
const LOCK_WAIT: Duration = Duration::from_secs(10);
/// A node that hangs in a backup releases the lock after one interval, but not before this time.
const LOCK_TIME_MIN: Duration = Duration::from_secs(30);
/// How often the task reads the clock, which may be set or suspended.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The pause between two bases after holes doubles, unless the last one has served so much longer than that pause.
const BASE_SERVICE_MIN: Duration = Duration::from_secs(600);

/// The feature, and its service.
pub(super) struct BackupSchedule {
    status: watch::Sender<ScheduleStatus>,
    /// The age of a backup is computed on request, so it also grows while the task hangs.
    clock: Arc<dyn Clock>,
    interval: Duration,
    stop: Notify,
}

struct Scheduler {
    node: Node,
    settings: ScheduleSettings,
    location: BackupLocation,
    service: Arc<BackupSchedule>,
    /// When the last backup of any node began, in seconds since 1970. 0 if there is none, and `None` before the directory was read.
    last: Option<u64>,
    /// The time until the next backup, if the last one is incomplete.
    repeat_after: Option<Duration>,
    /// `REPEAT_DELAY` from an incomplete backup of this node to the next complete one of any node.
    delay: Duration,
    /// The uptime at which this node found the lock taken.
    waiting_since: Option<Duration>,
    /// `None` if the schedule takes only full backups.
    continuous: Option<Arc<ContinuousBackup>>,
    /// The uptime at which this node last began a base that was not yet due, and the pause after that.
    extra_base: (Duration, Duration),
    last_gauge: Gauge,
    failures: Counter,
}

impl Feature for BackupSchedule {
    const NAME: &'static str = SECTION;
    type Settings = ScheduleSettings;

    async fn start(node: Node, settings: ScheduleSettings) -> Result<(), Box<dyn Error>> {
        let location = BackupLocation::new(settings.directory.clone(), &settings.s3)?;
        if location.is_local() && settings.s3.is_set() {
            tracing::warn!(
                "backups go to a local folder, because backup.directory does not begin with s3://"
            );
        }
        let (clock, metrics) = (node.env().clock.clone(), node.metrics());
        let status = watch::Sender::new(ScheduleStatus {
            since: clock.wall().as_secs(),
            resembles_url: settings.resembles_url,
            ..Default::default()
        });
        let interval = Duration::from_millis(settings.interval_ms);
        let service = Arc::new(Self { status, clock, interval, stop: Notify::new() });
        node.add_service(service.clone());
        let help = "Time between two scheduled backups";
        metrics.gauge("synod_backup_interval_seconds", help).set((settings.interval_ms / 1000).cast_signed());
        let help =
            "When the last good scheduled backup in the directory of this node began; 0 if there is none";
        let last_gauge = metrics.gauge("synod_backup_last_success_timestamp_seconds", help);
        let failures = metrics.counter("synod_backup_failures", "Failed attempts of the schedule of backups");
        let continuous = start_continuous(&node, &location, &settings);
        // A continuous backup has its own monitor.
        let monitor =
            continuous.is_none().then(|| PlaceMonitor::add_to(&node, Arc::new(location.clone()), interval));
        let scheduler = Scheduler {
            node: node.clone(),
            settings,
            location,
            service: service.clone(),
            last: None,
            repeat_after: None,
            delay: Duration::ZERO,
            waiting_since: None,
            continuous,
            extra_base: (Duration::ZERO, Duration::ZERO),
            last_gauge,
            failures,
        };
        let task = async move {
            tokio::select! {
                biased;
                () = service.stop.notified() => {}
                () = scheduler.run() => {}
                Some(()) = OptionFuture::from(monitor.as_ref().map(|it| it.run(node))) => {}
            }
        };
        actix_rt::spawn(task.boxed_local());
        Ok(())
    }
}

impl Service for BackupSchedule {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(self.status.borrow().problems(self.clock.wall().as_secs(), self.interval)))
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.stop.notify_one();
        Box::pin(ready(()))
    }

    fn end(&self) {
        self.stop.notify_one();
    }
}

impl Scheduler {
    async fn run(mut self) {
        let interval = self.service.interval;
        let (earliest, mut retry) = (self.node.uptime() + START_DELAY.min(interval), RETRY_FIRST);
        loop {
            match self.step(earliest, interval).await {
                Ok(()) => {
                    retry = RETRY_FIRST;
                    sleep(POLL_INTERVAL).await;
                }
                Err(failure) => {
                    tracing::error!(node = %self.node.name(), %failure, "the scheduled backup failed");
                    self.failures.inc();
                    self.service.status.send_modify(|status| status.failure = Some(failure.to_string()));
                    sleep(retry.min(interval)).await;
                    retry = RETRY_MAX.min(retry * 2);
                }
            }
        }
    }

    /// Takes a backup if one is due, and the node has been up for `earliest`.
    async fn step(&mut self, earliest: Duration, interval: Duration) -> Result<(), Failure> {
        // A node without an identity is not ready, and reports that itself.
        let Some(identity) = self.node.cluster().map_err(Failure::of)?.identity() else { return Ok(()) };
        let directory =
            BackupDirectory::new(self.location.clone(), self.node.name().as_str(), &identity, &self.settings);
        if self.last.is_none() {
            return self.catch_up(directory).await;
        }
        if self.node.uptime() < earliest || !(self.is_due() || self.is_base_due()) {
            return Ok(());
        }
        // The lock only saves work. A cluster that cannot grant it, as with full disks, still gets its backup.
        let name = format!("synod/backup/{identity}/{}", self.settings.tag());
        let lock = self.node.try_lock(&name).await;
        if matches!(lock, Ok(None)) && self.keeps_waiting(directory.clone()).await? {
            return Ok(());
        }
        self.waiting_since = None;
        let mut backup = pin!(self.back_up(directory, identity));
        let in_time = timeout(interval.max(LOCK_TIME_MIN), &mut backup).await;
        drop(lock);
        match in_time {
            Ok(outcome) => outcome,
            Err(_) => backup.await,
        }
    }

    /// Whether to wait for the lock. Slow backups to other places must not delay those of this node for long.
    async fn keeps_waiting(&mut self, directory: BackupDirectory) -> Result<bool, Failure> {
        let now = self.node.uptime();
        let since = *self.waiting_since.get_or_insert(now);
        if now < since + LOCK_WAIT.min(self.service.interval / 2) {
            return Ok(true);
        }
        self.waiting_since = None;
        on_thread(move || directory.is_shared()).await
    }

    fn is_due(&self) -> bool {
        let pause = self.repeat_after.unwrap_or(self.service.interval) + self.delay;
        is_due(self.service.clock.wall().as_secs(), self.last.unwrap_or(0), pause)
    }

    /// Whether the segments lack a base. The pause keeps a cluster with one hole after the other from taking backups without end.
    fn is_base_due(&self) -> bool {
        let (began, pause) = self.extra_base;
        // Two backups of one second would have one name.
        self.continuous.as_ref().is_some_and(|it| it.wants_base())
            && self.node.uptime() >= began + pause
            && self.last != Some(self.service.clock.wall().as_secs())
    }

    /// Takes the backup that is due, unless another node has written it. Then deletes old ones.
    async fn back_up(&mut self, directory: BackupDirectory, identity: String) -> Result<(), Failure> {
        self.catch_up(directory.clone()).await?;
        let start = self.begin_base(&identity).await;
        let is_extra = !self.is_due() && self.is_base_due();
        if self.is_due() || is_extra {
            let (now, began) = (self.service.clock.wall().as_secs(), self.node.uptime());
            let gaps = self.take(directory.clone(), now, start).await?;
            if is_extra {
                let (last, pause) = self.extra_base;
                self.extra_base = (began, next_pause(began - last, pause).min(self.service.interval));
            }
            tracing::info!(node = %self.node.name(), file = %directory.file(now).display(), "a backup is written");
            if let Some(gaps) = &gaps {
                tracing::warn!(%gaps, "the backup may lack parts");
                self.delay = REPEAT_DELAY;
            }
            self.record(now, gaps);
        }
        let (last, keep, interval_ms) =
            (self.last.unwrap_or(0), self.settings.keep, self.settings.interval_ms);
        let is_continuous = self.continuous.is_some();
        // Bases after holes must not shorten the history, so age decides up to twice the count.
        let count_max = if is_continuous { keep.saturating_mul(2) } else { keep };
        let location = self.location.clone();
        let prune = move || {
            if is_continuous && location.lacks_marker(&identity, last * 1000)? {
                return Ok(());
            }
            directory.prune(last, count_max)?;
            directory.prune_shared(last, keep, interval_ms)?;
            // Also without the setting, because segments from earlier have data that was erased since.
            location.prune_segments(&identity)
        };
        if let Err(failure) = on_thread(prune).await {
            tracing::warn!(%failure, "old backups stay");
            // A bucket may forbid deletes on purpose, and does not fill up.
            if self.location.is_local() {
                self.service.status.send_modify(|status| status.unpruned = Some(failure.to_string()));
            }
        }
        Ok(())
    }

    /// `None` if the backup cannot be a base. It is taken all the same.
    async fn begin_base(&self, identity: &str) -> Option<BaseStart> {
        let start = self.continuous.as_ref()?.begin_base(identity).await;
        start.inspect_err(|error| tracing::warn!(%error, "the backup is no base for segments")).ok()?
    }

    /// Continues from the backups that other nodes or an earlier process have written.
    async fn catch_up(&mut self, directory: BackupDirectory) -> Result<(), Failure> {
        let now = self.service.clock.wall().as_secs();
        let times = self.last.unwrap_or(0) + 1..=latest_plausible(now, self.service.interval);
        let read = on_thread(move || {
            directory.prepare()?;
            // A place that refuses writes fails the next backup, and one that refuses deletes loses nothing.
            let _ = directory.declare();
            directory.latest(times)
        });
        let (complete, incomplete) = read.await?;
        if self.last.is_none() {
            self.last = Some(0);
            let since = incomplete.last().copied().unwrap_or(now);
            self.service.status.send_modify(|status| (status.failure, status.since) = (None, since));
        }
        if let Some(time) = complete {
            self.record(time, None);
        }
        if let Some(time) = incomplete.first() {
            self.record(*time, Some("`backup --check` shows what the last one lacks".to_owned()));
        }
        Ok(())
    }

    /// Notes the last backup, and why it is incomplete.
    fn record(&mut self, time: u64, gaps: Option<String>) {
        self.last = Some(time);
        if gaps.is_some() {
            let pause = self.repeat_after.map_or(REPEAT_FIRST, |it| it * 2);
            self.repeat_after = Some(pause.min(self.service.interval));
        } else {
            (self.repeat_after, self.delay) = (None, Duration::ZERO);
            self.last_gauge.set(time.cast_signed());
        }
        self.service.status.send_modify(|status| {
            status.since = if gaps.is_some() { status.since } else { time };
            (status.failure, status.unpruned, status.gaps) = (None, None, gaps);
        });
    }

    /// Returns why the backup is incomplete, if it is.
    async fn take(
        &self,
        directory: BackupDirectory,
        time: u64,
        start: Option<BaseStart>,
    ) -> Result<Option<String>, Failure> {
        let mut options = ClusterBackupOptions::default();
        options.timeout = Duration::from_millis(self.settings.timeout_ms);
        options.skip.clone_from(&self.settings.skip);
        let backup = self.node.backup_all(options).await.map_err(Failure::of)?;
        let (sender, pieces) = mpsc::channel(PIECES_MAX);
        let name = directory.name(time);
        let sending = async move {
            let is_read = send(backup, &sender).await.map_err(Failure::of)?;
            if let (true, Some(continuous), Some(start)) = (is_read, &self.continuous, start) {
                continuous.mark_base(start, &name).await.map_err(Failure::of)?;
            }
            // A writer that has failed has its own error.
            let _ = sender.send(None).await;
            Ok::<(), Failure>(())
        };
        let (sent, written) = tokio::join!(sending, on_thread(move || directory.write(time, pieces)));
        sent.and(written)
    }
}

fn start_continuous(
    node: &Node,
    location: &BackupLocation,
    settings: &ScheduleSettings,
) -> Option<Arc<ContinuousBackup>> {
    let interval = settings.log_interval()?;
    let continuous = ContinuousBackup::add_to(node, Arc::new(location.clone()), interval);
    let (writer, node, skip) = (continuous.clone(), node.clone(), settings.skip.clone());
    actix_rt::spawn(async move { writer.run(node, skip).await }.boxed_local());
    Some(continuous)
}

/// The pause after a base for a hole, which came `since` the last one.
fn next_pause(since: Duration, pause: Duration) -> Duration {
    if since > pause + BASE_SERVICE_MIN { RETRY_FIRST } else { RETRY_FIRST.max(pause * 2) }
}

fn is_due(now: u64, last: u64, interval: Duration) -> bool {
    last == 0
        || last > latest_plausible(now, interval)
        || Duration::from_secs(now.saturating_sub(last)) >= interval
}

/// A backup after this time means that a clock was wrong. Waiting for it could take years.
fn latest_plausible(now: u64, interval: Duration) -> u64 {
    now + interval.min(CLOCK_OFFSET_MAX).as_secs()
}

/// Sends the pieces, without the final `None`. Returns `false` if the writer has failed before the end.
async fn send(mut backup: ClusterBackup, sender: &mpsc::Sender<Option<Bytes>>) -> Result<bool, BackupError> {
    while let Some(piece) = backup.next().await? {
        if sender.send(Some(piece)).await.is_err() {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_between_bases_for_holes_doubles_until_one_has_served() {
        for (since, pause, expected) in [(12, 0, 5), (5, 5, 10), (640, 40, 80), (641, 40, 5)] {
            let [since, pause, expected] = [since, pause, expected].map(Duration::from_secs);
            assert_eq!(next_pause(since, pause), expected);
        }
    }

    #[test]
    fn a_backup_is_due_one_interval_after_the_last() {
        for (now, last, expected) in [
            (5, 0, true),
            (100, 100, false),
            (159, 100, false),
            (160, 100, true),
            (99, 100, false),
            (39, 100, true),
        ] {
            assert_eq!(is_due(now, last, Duration::from_secs(60)), expected, "{now} after {last}");
        }
    }
}
