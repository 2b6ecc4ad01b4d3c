//! A trace in a cache of a given size: counts hits. The result is the same on every machine.

use synod::protocols::cache::{EntryId, Eviction};
use synod::protocols::prng::Prng;

use super::trace::KeyTrace;

/// A number that no entry has.
const ABSENT: u32 = u32::MAX;

/// Counts the hits of a trace in a cache of `size` entries. Calls `advance` after each part of the trace with its number of accesses.
pub(super) fn hits(trace: &KeyTrace, eviction: Eviction, size: u64, advance: impl Fn(u64)) -> u64 {
    const PART: usize = 1 << 16;
    let mut policy = eviction.policy(size);
    // The entry of each key, and the key of each entry.
    let (mut entries, mut keys) = (vec![ABSENT; trace.keys], Vec::new());
    let (mut evicted, mut hits) = (Vec::new(), 0);
    for part in trace.accesses.chunks(PART) {
        for &key in part {
            let entry = entries[key as usize];
            if entry != ABSENT {
                policy.hit(EntryId(entry));
                hits += 1;
                continue;
            }
            let id = policy.insert(Prng::new(u64::from(key)).next_u64(), 1, &mut evicted);
            for victim in evicted.drain(..) {
                entries[keys[victim.id.0 as usize] as usize] = ABSENT;
            }
            let Some(EntryId(id)) = id else { continue };
            entries[key as usize] = id;
            if id as usize == keys.len() {
                keys.push(key);
            } else {
                keys[id as usize] = key;
            }
        }
        advance(part.len() as u64);
    }
    hits
}
