//! The task that takes a backup when one is due, and the service and metrics that report on it.

use std::error::Error;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use actix_web::web::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use synod::env::Clock;
use synod::node::{Node, Problem, Service};
use synod::services::backup::{BackupError, ClusterBackup, ClusterBackupOptions};
use synod::telemetry::{Counter, Gauge};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::sleep;

use super::directory::BackupDirectory;
use super::location::BackupLocation;
use super::settings::{SECTION, ScheduleSettings};
use super::status::ScheduleStatus;
use crate::cli::failure::Failure;
use crate::feature::Feature;

/// The time that the other nodes get to start their services, unless the interval is shorter.
const START_DELAY: Duration = Duration::from_secs(10);
/// The pause after a failure. It doubles with each further one, and never exceeds the interval.
const RETRY_FIRST: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// The same after an incomplete backup.
const REPEAT_FIRST: Duration = Duration::from_secs(60);
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// How often the task reads the clock, which may be set or suspended.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of pieces that wait for the disk.
const PIECES_MAX: usize = 4;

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
    /// When the last backup began, in seconds since 1970. 0 if there is none, and `None` before the directory was read.
    last: Option<u64>,
    /// The time until the next backup, if the last one is incomplete.
    repeat_after: Option<Duration>,
    last_gauge: Gauge,
    failures: Counter,
}

impl Feature for BackupSchedule {
    const NAME: &'static str = SECTION;
    type Settings = ScheduleSettings;

    async fn start(node: Node, settings: ScheduleSettings) -> Result<(), Box<dyn Error>> {
        let location = BackupLocation::new(settings.directory.clone(), &settings.s3)?;
        let (clock, metrics) = (node.env().clock.clone(), node.metrics());
        let status =
            watch::Sender::new(ScheduleStatus { since: clock.wall().as_secs(), ..Default::default() });
        let interval = Duration::from_millis(settings.interval_ms);
        let service = Arc::new(Self { status, clock, interval, stop: Notify::new() });
        node.add_service(service.clone());
        let help = "Time between two scheduled backups";
        metrics.gauge("synod_backup_interval_seconds", help).set((settings.interval_ms / 1000).cast_signed());
        let help = "When the last good scheduled backup of this node began; 0 if there is none";
        let last_gauge = metrics.gauge("synod_backup_last_success_timestamp_seconds", help);
        let failures = metrics.counter("synod_backup_failures", "Failed attempts of the schedule of backups");
        let scheduler = Scheduler {
            node,
            settings,
            location: location.clone(),
            service: service.clone(),
            last: None,
            repeat_after: None,
            last_gauge,
            failures,
        };
        let task = async move {
            tokio::select! {
                biased;
                () = service.stop.notified() => {}
                () = scheduler.run() => {}
                () = probe(&location, &service), if !location.is_local() => {}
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
        let (location, skip) = (self.location.clone(), self.settings.skip.clone());
        let directory = BackupDirectory::new(location, self.node.name().as_str(), &identity, skip);
        let now = self.service.clock.wall().as_secs();
        let Some(last) = self.last else { return self.resume(directory, now).await };
        if self.node.uptime() < earliest || !is_due(now, last, self.repeat_after.unwrap_or(interval)) {
            return Ok(());
        }
        let gaps = self.take(directory.clone(), now).await?;
        self.last = Some(now);
        tracing::info!(node = %self.node.name(), file = %directory.file(now).display(), "a backup is written");
        if let Some(gaps) = &gaps {
            tracing::warn!(%gaps, "the backup may lack parts");
            self.repeat_after = Some(self.repeat_after.map_or(REPEAT_FIRST, |it| it * 2).min(interval));
        } else {
            self.repeat_after = None;
            self.last_gauge.set(now.cast_signed());
            self.service.status.send_modify(|status| status.since = now);
        }
        self.service.status.send_modify(|status| (status.failure, status.gaps) = (None, gaps));
        let keep = self.settings.keep;
        on_thread(move || directory.prune(now, keep)).await
    }

    /// Continues from the last complete backup of an earlier process.
    async fn resume(&mut self, directory: BackupDirectory, now: u64) -> Result<(), Failure> {
        let read = on_thread(move || {
            directory.prepare()?;
            Ok((directory.last_complete(now)?, directory.times()?.incomplete.first().copied()))
        });
        let (last, first_incomplete) = read.await?;
        self.last = Some(last.unwrap_or(0));
        self.last_gauge.set(last.unwrap_or(0).cast_signed());
        let since = last.or(first_incomplete).unwrap_or(now).min(now);
        self.service.status.send_modify(|status| (status.failure, status.since) = (None, since));
        Ok(())
    }

    /// Returns why the backup is incomplete, if it is.
    async fn take(&self, directory: BackupDirectory, time: u64) -> Result<Option<String>, Failure> {
        let mut options = ClusterBackupOptions::default();
        options.timeout = Duration::from_millis(self.settings.timeout_ms);
        options.skip.clone_from(&self.settings.skip);
        let backup = self.node.backup_all(options).await.map_err(Failure::of)?;
        let (sender, pieces) = mpsc::channel(PIECES_MAX);
        let (sent, written) =
            tokio::join!(send(backup, sender), on_thread(move || directory.write(time, pieces)));
        sent.map_err(Failure::of).and(written)
    }
}

/// Reports a bucket that is down before the next backup needs it.
async fn probe(location: &BackupLocation, service: &BackupSchedule) {
    loop {
        let location = location.clone();
        let outage = on_thread(move || location.probe()).await.err().map(|failure| failure.to_string());
        service.status.send_modify(|status| status.outage = outage);
        sleep(PROBE_INTERVAL).await;
    }
}

/// A last backup in the future means that the clock was set back. Waiting for it could take years.
fn is_due(now: u64, last: u64, interval: Duration) -> bool {
    last == 0 || now.checked_sub(last).is_none_or(|age| Duration::from_secs(age) >= interval)
}

/// Sends the pieces, then `None`. It ends early if the writer has failed, which has its own error.
async fn send(mut backup: ClusterBackup, sender: mpsc::Sender<Option<Bytes>>) -> Result<(), BackupError> {
    loop {
        let piece = backup.next().await?;
        let is_last = piece.is_none();
        if sender.send(piece).await.is_err() || is_last {
            return Ok(());
        }
    }
}

/// Runs a blocking job on a thread of its own. Unlike with tokio's pool, a disk that hangs does not delay the end of the process.
async fn on_thread<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let (sender, done) = oneshot::channel();
    // Boxed, so that all jobs share the code that starts a thread.
    let body: Box<dyn FnOnce() + Send> = Box::new(move || drop(sender.send(job())));
    let started = thread::Builder::new().name("backup".to_owned()).spawn(body);
    started.map_err(|error| Failure::new(format!("cannot start a thread: {error}")))?;
    done.await.map_err(|_| Failure::new("the thread that writes it has panicked"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_due_one_interval_after_the_last() {
        for (now, last, expected) in
            [(5, 0, true), (100, 100, false), (159, 100, false), (160, 100, true), (99, 100, true)]
        {
            assert_eq!(is_due(now, last, Duration::from_secs(60)), expected, "{now} after {last}");
        }
    }
}
