//! Hashes keys to a fixed number of shards.

use xxhash_rust::xxh32::xxh32;

/// The shard of a key, below `shards`: the same in every version and on every machine.
#[must_use]
pub fn shard_of(key: &[u8], shards: u32) -> u32 {
    ((u64::from(xxh32(key, 0)) * u64::from(shards)) >> 32) as u32
}
