//! A bucket in memory that can fail, and a schedule that writes a continuous backup into it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use synod::Node;
use synod::internal::{
    BackupPlace, ContinuousBackup, FullBackup, HistoryQuery, NamePage, NoHistory, PlaceHistory, PlaceIndex,
    PlaceReader, SEGMENT_FOLDER,
};
use synod::node::Service;
use synod::protocols::prng::Prng;
use synod::services::backup::ClusterBackupOptions;
use tokio::time::sleep;

use crate::entities::backup::{back_up, contents};

/// The number of names that one listing gives. It is small, so that short runs have several pages.
const PAGE_NAMES: usize = 40;

/// Clones share the files.
#[derive(Clone, Default)]
pub(crate) struct SimPlace(Arc<Mutex<PlaceState>>);

#[derive(Clone, Copy)]
pub(crate) struct SimSchedule {
    pub(crate) log_interval: Duration,
    pub(crate) base_interval: Duration,
    /// The number of full backups that stay.
    pub(crate) keep: usize,
}

/// All files of a place.
#[derive(Default)]
pub(crate) struct SimFiles(BTreeMap<String, Bytes>, Vec<StoredBase>);

#[derive(Default)]
struct PlaceState {
    files: BTreeMap<String, Bytes>,
    /// In the order in which they were stored.
    bases: Vec<StoredBase>,
    is_down: bool,
    /// The source of failures, and their share in percent.
    failures: Option<(Prng, u64)>,
    puts: usize,
    requests: usize,
    /// Whether it answers as a folder does, which a node may check more often than a bucket.
    is_folder: bool,
}

#[derive(Clone)]
struct StoredBase {
    name: String,
    identity: String,
    taken: Duration,
    is_complete: bool,
}

impl SimPlace {
    /// Lets a node write segments and bases, and prune them, until it ends.
    pub(crate) fn attach(&self, node: &Node, schedule: SimSchedule) {
        let continuous = ContinuousBackup::add_to(node, Arc::new(self.clone()), schedule.log_interval);
        let (place, own) = (self.clone(), node.clone());
        let task = move || async move {
            tokio::select! {
                biased;
                () = continuous.run(own.clone(), BTreeSet::new()) => {}
                () = place.take_bases(&own, &continuous, schedule) => {}
            }
        };
        node.env().spawner.start_at(0, Box::new(move || drop(actix::spawn(task()))));
    }

    pub(crate) fn set_down(&self, is_down: bool) {
        self.0.lock().is_down = is_down;
    }

    /// Lets requests take up to 2 s, and fail before or after their effect. With 0 they are quick again.
    pub(crate) fn set_failures(&self, seed: u64, percent: u64) {
        self.0.lock().failures = (percent > 0).then(|| (Prng::fork(seed, 77), percent));
    }

    pub(crate) fn folder() -> Self {
        Self(Arc::new(Mutex::new(PlaceState { is_folder: true, ..PlaceState::default() })))
    }

    /// Puts other files in the place of the present ones, as a mount does, and gives those.
    pub(crate) fn replace_files(&self, SimFiles(files, bases): SimFiles) -> SimFiles {
        let mut state = self.0.lock();
        SimFiles(std::mem::replace(&mut state.files, files), std::mem::replace(&mut state.bases, bases))
    }

    /// A place with the present files, which no node changes.
    pub(crate) fn copy(&self) -> Self {
        let (state, copy) = (self.0.lock(), Self::default());
        copy.replace_files(SimFiles(state.files.clone(), state.bases.clone()));
        copy
    }

    pub(crate) fn index(&self) -> PlaceIndex {
        PlaceIndex::new(self.backups(), &self.names(SEGMENT_FOLDER))
    }

    /// What a restore finds.
    pub(crate) async fn history(&self, query: HistoryQuery<'_>) -> Result<PlaceHistory, NoHistory> {
        let names = self.names("");
        PlaceReader { place: self, names: &names, backups: self.backups() }.history(&query).await
    }

    pub(crate) fn requests(&self) -> usize {
        self.0.lock().requests
    }

    fn backups(&self) -> Vec<FullBackup> {
        let bases = &self.0.lock().bases;
        let describe = |(at, base): (usize, &StoredBase)| {
            let successors =
                bases[at..].iter().filter(|it| it.identity == base.identity && it.taken < base.taken);
            let successor_ms = successors.map(|it| it.taken.as_millis() as u64).min().unwrap_or(u64::MAX);
            FullBackup::new(
                base.name.clone(),
                &base.identity,
                base.taken.as_millis() as u64,
                base.is_complete,
            )
            .written_before(successor_ms)
        };
        bases.iter().enumerate().map(describe).collect()
    }

    pub(crate) fn read(&self, name: &str) -> Option<Bytes> {
        self.0.lock().files.get(name).cloned()
    }

    pub(crate) fn names(&self, folder: &str) -> Vec<String> {
        let state = self.0.lock();
        let names = state.files.keys().filter_map(|it| it.strip_prefix(folder));
        names.filter(|it| !it.contains('/')).map(str::to_owned).collect()
    }

    pub(crate) fn delete(&self, name: &str) {
        let mut state = self.0.lock();
        state.files.remove(name);
        state.bases.retain(|it| it.name != name);
    }

    /// Keeps so many percent of a file's bytes.
    pub(crate) fn truncate(&self, name: &str, percent: u64) {
        let mut state = self.0.lock();
        let file = state.files.get_mut(name).expect("the place has this file");
        file.truncate(file.len() * percent as usize / 100);
    }

    /// The number of files that were ever stored.
    pub(crate) fn puts(&self) -> usize {
        self.0.lock().puts
    }

    /// Only the writer of the segments takes bases here.
    async fn take_bases(&self, node: &Node, continuous: &ContinuousBackup, schedule: SimSchedule) {
        loop {
            sleep(Duration::from_secs(1)).await;
            if let Some(identity) = node.cluster().ok().and_then(|it| it.identity())
                && continuous.status().await.is_some_and(|it| it.1["is_writer"] == true)
            {
                let _tried_again = self.take_base(node, continuous, &identity, schedule).await;
            }
        }
    }

    async fn take_base(
        &self,
        node: &Node,
        continuous: &ContinuousBackup,
        identity: &str,
        schedule: SimSchedule,
    ) -> io::Result<()> {
        let taken = node.env().clock.wall();
        let last = self.0.lock().bases.iter().rfind(|it| it.identity == identity).map(|it| it.taken);
        let is_due = last.is_none_or(|last| taken < last || taken >= last + schedule.base_interval);
        if !is_due && !continuous.wants_base() {
            return Ok(());
        }
        let start = continuous.begin_base(identity).await?;
        let Some(start) = start.filter(|_| is_due || continuous.wants_base()) else { return Ok(()) };
        let mut options = ClusterBackupOptions::default();
        options.timeout = Duration::from_secs(10);
        let file = back_up(node, options).await.map_err(io::Error::other)?;
        let name = format!("{}.{identity}.{}.backup", node.name(), taken.as_millis());
        let is_complete = contents(&file).silent.is_empty();
        continuous.mark_base(start, &name).await?;
        let stored = self.put(&name, stream::iter([Ok(Bytes::from(file))]).boxed()).await;
        if self.read(&name).is_some() {
            self.0.lock().bases.push(StoredBase { name, identity: identity.to_owned(), taken, is_complete });
        }
        stored?;
        self.prune(identity, schedule.keep).await
    }

    async fn prune(&self, identity: &str, keep: usize) -> io::Result<()> {
        let own = |it: &&StoredBase| it.identity == identity;
        let replaced: Vec<String> =
            self.0.lock().bases.iter().rev().filter(own).skip(keep).map(|it| it.name.clone()).collect();
        for name in replaced {
            self.request(|| self.delete(&name)).await?;
        }
        for name in self.index().obsolete(identity) {
            self.request(|| self.delete(&name)).await?;
        }
        Ok(())
    }

    async fn request<T>(&self, effect: impl FnOnce() -> T) -> io::Result<T> {
        let (delay, draw, percent) = match &mut self.0.lock().failures {
            Some((rng, percent)) => {
                (rng.duration(Duration::ZERO, Duration::from_secs(2)), rng.next_u64() % 200, *percent)
            }
            None => (Duration::from_millis(5), 0, 0),
        };
        self.0.lock().requests += 1;
        sleep(delay).await;
        if self.0.lock().is_down || draw < percent {
            return Err(io::Error::other("the bucket is down"));
        }
        let result = effect();
        if draw < 2 * percent { Err(io::Error::other("the bucket's answer is lost")) } else { Ok(result) }
    }
}

impl BackupPlace for SimPlace {
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: BoxStream<'a, io::Result<Bytes>>,
    ) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let pieces: Vec<Bytes> = pieces.try_collect().await?;
            let store = move || {
                let mut state = self.0.lock();
                state.puts += 1;
                state.files.entry(name.to_owned()).or_insert_with(|| pieces.concat().into());
            };
            self.request(store).await
        })
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        prefix: &'a str,
        after: &'a str,
    ) -> BoxFuture<'a, io::Result<NamePage>> {
        Box::pin(self.request(move || {
            let mut names = self.names(folder);
            names.retain(|it| it.starts_with(prefix) && it.as_str() > after);
            let is_last = names.len() <= PAGE_NAMES;
            names.truncate(PAGE_NAMES);
            let size_of =
                |name: &String| self.read(&format!("{folder}{name}")).map_or(0, |it| it.len() as u64);
            NamePage { sizes: names.iter().map(size_of).collect(), names, is_last }
        }))
    }

    fn get_end<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let file = self.request(move || self.read(name)).await?.ok_or(io::ErrorKind::NotFound)?;
            Ok(file[file.len().saturating_sub(bytes_max as usize)..].to_vec())
        })
    }

    fn is_bucket(&self) -> bool {
        !self.0.lock().is_folder
    }

    fn get<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let file = self.request(move || self.read(name)).await?.ok_or(io::ErrorKind::NotFound)?;
            Ok(file[..file.len().min(bytes_max as usize)].to_vec())
        })
    }
}
