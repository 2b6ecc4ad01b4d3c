//! The task that takes a backup when one is due, and the service and metrics that report on it.

use std::error::Error;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use actix_web::web::Bytes;
use futures_util::future::{BoxFuture, ready};
use synod::node::{Node, Problem, Service};
use synod::services::backup::{BackupError, ClusterBackup, ClusterBackupOptions};
use synod::telemetry::{Counter, Gauge};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::sleep;

use super::directory::BackupDirectory;
use super::settings::{SECTION, ScheduleSettings};
use crate::cli::backup::Description;
use crate::cli::failure::Failure;
use crate::feature::Feature;

/// The time that the other nodes get to start their services, unless the interval is shorter.
const START_DELAY: Duration = Duration::from_secs(10);
/// The pause after a failure. It doubles with each further one, and never exceeds the interval.
const RETRY_FIRST: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// How often the task reads the clock, which may be set or suspended.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of pieces that wait for the disk.
const PIECES_MAX: usize = 4;

/// The feature, and its service.
#[derive(Default)]
pub(super) struct BackupSchedule {
    /// Why the last attempt failed.
    failure: watch::Sender<Option<String>>,
    stop: Notify,
}

struct Scheduler {
    node: Node,
    settings: ScheduleSettings,
    service: Arc<BackupSchedule>,
    /// When the last backup that was written began, in seconds since 1970. 0 if there is none, and `None` before the directory was read.
    last: Option<u64>,
    /// The times of the backups since the last complete one.
    incomplete: Vec<u64>,
    last_gauge: Gauge,
    failures: Counter,
}

impl Feature for BackupSchedule {
    const NAME: &'static str = SECTION;
    type Settings = ScheduleSettings;

    async fn start(node: Node, settings: ScheduleSettings) -> Result<(), Box<dyn Error>> {
        let (service, metrics) = (Arc::<Self>::default(), node.metrics());
        node.add_service(service.clone());
        let help = "Time between two scheduled backups";
        metrics.gauge("synod_backup_interval_seconds", help).set((settings.interval_ms / 1000).cast_signed());
        let help = "When the last good scheduled backup of this node began; 0 if there is none";
        let last_gauge = metrics.gauge("synod_backup_last_success_timestamp_seconds", help);
        let failures = metrics.counter("synod_backup_failures", "Failed attempts of the schedule of backups");
        let scheduler = Scheduler {
            node,
            settings,
            service: service.clone(),
            last: None,
            incomplete: Vec::new(),
            last_gauge,
            failures,
        };
        actix_rt::spawn(async move {
            tokio::select! {
                biased;
                () = service.stop.notified() => {}
                () = scheduler.run() => {}
            }
        });
        Ok(())
    }
}

impl Service for BackupSchedule {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |cause| Problem::new(SECTION, format!("the scheduled backup failed: {cause}"));
        Box::pin(ready(self.failure.borrow().clone().map(problem).into_iter().collect()))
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
        let interval = Duration::from_millis(self.settings.interval_ms);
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
                    self.service.failure.send_replace(Some(failure.to_string()));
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
        let directory = BackupDirectory::new(&self.settings.directory, self.node.name().as_str(), &identity);
        let now = self.node.env().clock.wall().as_secs();
        if self.last.is_none() {
            let directory = directory.clone();
            let times = on_thread(move || directory.prepare().and_then(|()| directory.times())).await?;
            let last = times.into_iter().rfind(|time| *time <= now).unwrap_or(0);
            self.record(last);
            self.last_gauge.set(last.cast_signed());
        }
        if self.node.uptime() < earliest || !is_due(now, self.last.unwrap_or(0), interval) {
            return Ok(());
        }
        let description = self.take(directory.clone(), now).await?;
        self.record(now);
        tracing::info!(node = %self.node.name(), file = %directory.file(now).display(), "a backup is written");
        if let Description::Cluster(_, contents) = description
            && (!contents.silent.is_empty() || contents.left_out.len() > self.settings.skip.len())
        {
            tracing::warn!(left_out = ?contents.left_out, silent = ?contents.silent, "the backup may lack parts");
            // It replaces no backup that has them.
            self.incomplete.push(now);
            let surplus = (self.incomplete.len() > self.settings.keep).then(|| self.incomplete.remove(0));
            return on_thread(move || surplus.map_or(Ok(()), |time| directory.delete(time))).await;
        }
        self.incomplete.clear();
        self.last_gauge.set(now.cast_signed());
        let keep = self.settings.keep;
        on_thread(move || directory.prune(now, keep)).await
    }

    fn record(&mut self, last: u64) {
        self.last = Some(last);
        self.service.failure.send_replace(None);
    }

    async fn take(&self, directory: BackupDirectory, time: u64) -> Result<Description, Failure> {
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
    let started = thread::Builder::new().name("backup".to_owned()).spawn(move || drop(sender.send(job())));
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
