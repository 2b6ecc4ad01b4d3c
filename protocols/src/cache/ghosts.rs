//! The ghost queue: fingerprints of the keys evicted last, 8 bytes each, in a table of fixed size (Yang et al., *FIFO queues are all you
//! need for cache eviction*, SOSP 2023, §4.2). An old fingerprint expires by its time and is not removed.

/// Fingerprints that share a bucket.
const WAYS: usize = 8;

/// Remembers evicted keys until others of a given weight have followed them.
#[derive(Clone, Debug)]
pub(super) struct Ghosts {
    /// How much weight is remembered.
    capacity: u64,
    /// The sum of the weights of all that was ever evicted.
    evicted: u64,
    /// Times are counted in units of so many bits, so that they fit into 32.
    shift: u32,
    table: Vec<[Ghost; WAYS]>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Ghost {
    /// Zero for an empty place.
    fingerprint: u32,
    time: u32,
}

impl Ghosts {
    pub(super) fn new(capacity: u64) -> Self {
        let shift = (u64::BITS - capacity.leading_zeros()).saturating_sub(24);
        Self { capacity, evicted: 0, shift, table: vec![[Ghost::default(); WAYS]] }
    }

    /// Remembers a key; `residents` entries are in the cache, and about as many keys are worth remembering.
    pub(super) fn insert(&mut self, hash: u64, weight: u32, residents: usize) {
        self.grow(residents);
        self.evicted += u64::from(weight);
        let (now, bucket) = (self.now(), self.bucket(hash));
        let bucket = &mut self.table[bucket];
        let age =
            |ghost: &Ghost| if ghost.fingerprint == 0 { u32::MAX } else { now.wrapping_sub(ghost.time) };
        let place = bucket.iter().position(|ghost| ghost.fingerprint == fingerprint(hash));
        let place = place.or_else(|| (0..WAYS).max_by_key(|&way| age(&bucket[way])));
        bucket[place.unwrap_or_default()] = Ghost { fingerprint: fingerprint(hash), time: now };
    }

    /// Whether a key is remembered; it no longer is afterwards.
    pub(super) fn take(&mut self, hash: u64) -> bool {
        let (now, bucket, span) = (self.now(), self.bucket(hash), (self.capacity >> self.shift) as u32);
        let found = self.table[bucket].iter_mut().find(|ghost| ghost.fingerprint == fingerprint(hash));
        let Some(found) = found else { return false };
        let is_recent = now.wrapping_sub(found.time) < span;
        *found = Ghost::default();
        is_recent
    }

    fn now(&self) -> u32 {
        // Wraps: a fingerprint would have to come again after hundreds of caches full to be taken for a recent one.
        (self.evicted >> self.shift) as u32
    }

    /// The low half of the hash chooses the bucket, the high half is the fingerprint.
    fn bucket(&self, hash: u64) -> usize {
        hash as u32 as usize & (self.table.len() - 1)
    }

    /// More places than entries, so that few are lost in a full bucket. A bucket splits in two with the same content.
    fn grow(&mut self, residents: usize) {
        while self.table.len() * WAYS < residents + residents / 2 {
            self.table.extend_from_within(..);
        }
    }
}

fn fingerprint(hash: u64) -> u32 {
    ((hash >> 32) as u32).max(1)
}
