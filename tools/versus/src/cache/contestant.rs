//! The caches, each with its default settings and keys and values of 8 bytes.

/// A cache under test.
pub(super) trait Contestant: Sync {
    fn with_capacity(entries: u32) -> Self;
    fn read(&self, key: u64) -> Option<u64>;
    fn write(&self, key: u64, value: u64);
    fn entries(&self) -> u64;
}

pub(super) type Synod = synod::cache::Cache<u64, u64>;
pub(super) type Quick = quick_cache::sync::Cache<u64, u64>;
/// With the hash function of the others. Its default, SipHash, is slower.
pub(super) type Moka = moka::sync::Cache<u64, u64, foldhash::fast::RandomState>;

impl Contestant for Synod {
    fn with_capacity(entries: u32) -> Self {
        Self::builder().capacity(entries.into()).build()
    }

    fn read(&self, key: u64) -> Option<u64> {
        self.get(&key)
    }

    fn write(&self, key: u64, value: u64) {
        self.insert(key, value);
    }

    fn entries(&self) -> u64 {
        self.len() as u64
    }
}

impl Contestant for Quick {
    fn with_capacity(entries: u32) -> Self {
        Self::new(entries as usize)
    }

    fn read(&self, key: u64) -> Option<u64> {
        self.get(&key)
    }

    fn write(&self, key: u64, value: u64) {
        self.insert(key, value);
    }

    fn entries(&self) -> u64 {
        self.len() as u64
    }
}

impl Contestant for Moka {
    fn with_capacity(entries: u32) -> Self {
        moka::sync::CacheBuilder::new(entries.into()).build_with_hasher(Default::default())
    }

    fn read(&self, key: u64) -> Option<u64> {
        self.get(&key)
    }

    fn write(&self, key: u64, value: u64) {
        self.insert(key, value);
    }

    fn entries(&self) -> u64 {
        self.run_pending_tasks();
        self.entry_count()
    }
}
