//! Runs one projection for one shard during a tenure, as a task beside the region.

use std::convert::Infallible;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use synod_actors::env::spawn_boxed;
use synod_actors::retry::{Backoff, Pauses};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::features::feeds::gathering::BatchGathering;
use crate::features::feeds::isolation::{BatchSize, work_of};
use crate::features::feeds::offset::FeedOffset;
use crate::features::feeds::projection::SinkFuture;
use crate::features::feeds::reader::{FeedFailure, FeedReader};
use crate::features::feeds::records::offset_name;
use crate::features::feeds::registry::{AddedProjection, ShardProgress};
use crate::limits::quarantine::work::{UserWork, WorkSort};
use crate::messages::feeds::ResetReason;
use crate::persistence::change::{EntityAction, ShardChange};

const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(5));
/// How long one call of a sink may take.
const TIMEOUT: Duration = Duration::from_secs(60);
/// When an idle projection first reads the offset of its sink again, and how often after that.
const CHECK_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// The region's handle. Dropping it ends the task.
pub(crate) struct RunningProjection {
    task: JoinHandle<()>,
    progress: Arc<Mutex<ShardProgress>>,
    /// The name of the offset's record, and the last offset that went there.
    record: (String, Option<FeedOffset>),
}

struct ProjectionRunner {
    projection: Arc<AddedProjection>,
    reader: Arc<FeedReader>,
    progress: Arc<Mutex<ShardProgress>>,
    pauses: Pauses,
    size: BatchSize,
    gathering: BatchGathering,
    /// Whether the sink has ever returned an offset. One that never does begins from the states once a tenure.
    keeps_offsets: bool,
}

impl RunningProjection {
    pub(crate) fn start(projection: Arc<AddedProjection>, reader: Arc<FeedReader>) -> Self {
        let progress = ShardProgress { behind_since_ms: Some(reader.now_ms()), ..ShardProgress::default() };
        let (progress, pauses) = (Arc::new(Mutex::new(progress)), reader.system.pauses(BACKOFF));
        projection.shards.lock().insert(reader.shard, Arc::downgrade(&progress));
        let record = (offset_name(&projection.kind, &projection.name), None);
        let runner = ProjectionRunner {
            projection,
            reader,
            progress: progress.clone(),
            pauses,
            size: BatchSize::new(),
            gathering: BatchGathering::default(),
            keeps_offsets: false,
        };
        Self { task: spawn_boxed(runner.run()), progress, record }
    }

    /// The change that records the offset in the shard's log, if the sink has advanced since the last one.
    pub(crate) fn record(&mut self) -> Option<ShardChange> {
        let (name, recorded) = &mut self.record;
        let offset = self.progress.lock().offset.clone().filter(|it| Some(it) != recorded.as_ref())?;
        let action = EntityAction::State(recorded.insert(offset).to_string().into());
        Some(ShardChange::Entity { name: name.clone(), deed: action })
    }
}

impl Drop for RunningProjection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ProjectionRunner {
    async fn run(mut self) {
        loop {
            let Err(failure) = self.follow().await;
            if let FeedFailure::Failed(reason) = failure {
                self.report(reason);
            }
            sleep(self.pauses.take()).await;
        }
    }

    /// Finds the offset, and delivers batches until something fails.
    async fn follow(&mut self) -> Result<Infallible, FeedFailure> {
        let (projection, reader) = (self.projection.clone(), self.reader.clone());
        let taken = self.progress.lock().offset.clone();
        let recorded = if taken.is_some() { taken } else { reader.recorded(&projection.name).await? };
        let mut offset = self.sink_offset(recorded).await?;
        reader.confirm().await?;
        let mut next_check = Instant::now() + CHECK_INTERVALS.0;
        loop {
            let mut news = reader.news.watch();
            let batch = self.size.read(&reader, &projection.name, offset.as_ref()).await?;
            if Some(&batch.offset) == offset.as_ref() {
                *self.progress.lock() = ShardProgress { offset: offset.clone(), ..ShardProgress::default() };
                self.pauses.reset();
                if timeout_at(next_check, news.changed()).await.is_err() {
                    // The database may have been restored, or replaced by a replica that was behind.
                    let stored = self.sink_offset(offset.clone()).await?;
                    if stored != offset && self.keeps_offsets {
                        reader.confirm().await?;
                        let (projection, shard) = (&projection.name, reader.shard);
                        tracing::warn!(projection, shard, "the sink has another offset: continuing there");
                        offset = stored;
                    }
                    next_check = Instant::now() + CHECK_INTERVALS.1;
                }
                continue;
            }
            let oldest_ms = batch.entries.first().map_or_else(|| reader.now_ms(), |entry| entry.time_ms);
            let known_ms = self.progress.lock().behind_since_ms.unwrap_or(oldest_ms);
            self.progress.lock().behind_since_ms = Some(known_ms.min(oldest_ms));
            let (began, count) = (Instant::now(), batch.entries.len());
            let is_busy = count > 1 && self.size.has_room_beyond(count) && !batch.offset.is_copying();
            let position = batch.offset.position;
            let (reset, next) = (batch.reset, batch.offset.clone());
            let items: usize = batch.entries.iter().map(|entry| entry.changes.len()).sum();
            let (id, sort) = work_of(&batch);
            let (entity, delivery) =
                (reader.name_of(id), projection.sink.deliver(&reader, offset.take(), batch));
            self.guarded(&entity, sort, delivery).await.inspect_err(|_| self.size.failed())?;
            self.size.succeeded();
            projection.items.inc_by(items as u64);
            self.advance(reset, offset.insert(next));
            self.gathering.wait(&reader, position, is_busy.then(|| began.elapsed())).await;
            // A sink that never waits must not hold up the shard.
            tokio::task::yield_now().await;
        }
    }

    async fn sink_offset(&mut self, recorded: Option<FeedOffset>) -> Result<Option<FeedOffset>, FeedFailure> {
        let resume = self.projection.sink.resume(self.reader.shard, recorded);
        let offset = self.guarded(&self.reader.name_of(""), WorkSort::Offset, resume).await?;
        self.keeps_offsets |= offset.is_some();
        Ok(offset)
    }

    fn advance(&mut self, reset: Option<ResetReason>, offset: &FeedOffset) {
        let mut progress = self.progress.lock();
        let behind_since_ms = progress.behind_since_ms.filter(|_| offset.is_copying());
        *progress = ShardProgress { offset: Some(offset.clone()), behind_since_ms, failure: None };
        self.pauses.reset();
        let Some(reset) = reset else { return };
        let (projection, reason) = (&self.projection.name, reset.as_str());
        let labels = vec![("projection", projection.clone()), ("reason", reason.to_owned())];
        self.projection.resets.get_or_create(&labels).inc();
        if reset != ResetReason::New {
            let (node, shard) = (self.reader.system.name(), self.reader.shard);
            tracing::warn!(%node, projection, shard, reason, "a projection begins again from the states");
        }
    }

    fn report(&self, reason: String) {
        let mut progress = self.progress.lock();
        self.projection.failures.inc();
        progress.behind_since_ms.get_or_insert_with(|| self.reader.now_ms());
        if progress.failure.is_none() {
            let (node, projection, shard) =
                (self.reader.system.name(), &self.projection.name, self.reader.shard);
            tracing::warn!(%node, projection, shard, reason, "a projection fails, and is tried again");
        }
        progress.failure = Some(reason);
    }

    /// Turns the error, panic or silence of a sink into a failure.
    async fn guarded<T>(
        &self,
        entity: &str,
        sort: WorkSort,
        mut call: SinkFuture<'_, T>,
    ) -> Result<T, FeedFailure> {
        let work = UserWork { sort, label: &self.projection.name };
        let call = poll_fn(|task| match self.reader.quarantine.admit(entity, work) {
            Ok(_running) => call.as_mut().poll(task),
            Err(_) => Poll::Ready(Err("it is set aside".into())),
        });
        let reason = match timeout(TIMEOUT, AssertUnwindSafe(call).catch_unwind()).await {
            Ok(Ok(Ok(value))) => return Ok(value),
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(_panic)) => "it panicked".to_owned(),
            Err(_late) => format!("it took longer than {} s", TIMEOUT.as_secs()),
        };
        if matches!(sort, WorkSort::Item(..)) {
            // Any client reads the failure in the status, so only the log has the id.
            let item = format!("at {work} of the entity in this node's log: see `synod entities skip`");
            let is_logged = self.progress.lock().failure.as_ref().is_some_and(|last| last.contains(&item));
            if !is_logged {
                let (node, work) = (self.reader.system.name(), work.to_string());
                tracing::warn!(%node, entity, work, "a projection waits at an item");
            }
            return Err(FeedFailure::Failed(format!("{reason} ({item})")));
        }
        Err(FeedFailure::Failed(reason))
    }
}
