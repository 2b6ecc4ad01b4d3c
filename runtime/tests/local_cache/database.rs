//! A backing store whose delays and failures a test controls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use synod::cache::{BackedCache, BackingStore, CacheBuilder, WriteMode};
use tokio::time::sleep;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) type Key = &'static str;
pub(crate) type Backed = BackedCache<Key, u64, Database>;

/// A call takes effect when it begins, and returns after the delay. An absent key has the value 0.
#[derive(Clone, Default)]
pub(crate) struct Database(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) rows: BTreeMap<Key, u64>,
    pub(crate) delay: Duration,
    pub(crate) fault: Option<Fault>,
    pub(crate) loads: usize,
    /// Failed ones too.
    pub(crate) writes: Vec<(Key, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fault {
    Down,
    /// A write takes effect and reports an error.
    LostReply,
    Panic,
    Rejects(Key),
}

pub(crate) fn backed(builder: CacheBuilder<Key, u64>, mode: WriteMode) -> (Backed, Database) {
    let database = Database::default();
    (BackedCache::new(builder.seed(1).build(), database.clone(), mode), database)
}

pub(crate) async fn pass(seconds: u32) {
    sleep(seconds * SECOND).await;
}

impl Database {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(crate) fn row(&self, key: Key) -> u64 {
        self.state().rows.get(key).copied().unwrap_or(0)
    }

    fn fault(&self, key: Key) -> Option<Fault> {
        self.state().fault.filter(|fault| !matches!(fault, Fault::Rejects(other) if *other != key))
    }

    async fn reply<T>(&self, key: Key, value: T) -> Result<T, &'static str> {
        let fault = self.fault(key);
        let delay = self.state().delay;
        sleep(delay).await;
        assert!(fault != Some(Fault::Panic), "on purpose");
        if fault.is_some() { Err("down") } else { Ok(value) }
    }
}

impl BackingStore<Key, u64> for Database {
    type Error = &'static str;

    async fn load(&self, key: &Key) -> Result<u64, Self::Error> {
        self.state().loads += 1;
        self.reply(key, self.row(key)).await
    }

    async fn write(&self, key: &Key, value: &u64) -> Result<(), Self::Error> {
        self.state().writes.push((key, *value));
        if matches!(self.fault(key), None | Some(Fault::LostReply)) {
            self.state().rows.insert(key, *value);
        }
        self.reply(key, ()).await
    }
}
