//! The Merkle tree over a node's keys: 256 partitions, each with 16 branches of 16 leaves.
//!
//! A digest is the XOR of the digests of the keys below it, so a write updates the tree without reading other keys. The tree is in memory,
//! and takes at most 512 KiB beside the counts of tombstones. Its digests detect accidents, not forgery.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh32::xxh32;

use crate::prng::Prng;
use crate::store::quorum::command::KeyPosition;
use crate::store::version::Versions;

/// An inner node of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Subtree {
    Root,
    Partition(u8),
    /// A partition, and one of its 16 branches.
    Branch(u8, u8),
}

/// What the digests of a message cover. Nodes send only `Values`, which a node of release 0.4.0 has to be told.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum DigestKind {
    #[default]
    Dots,
    /// The dots and their values.
    Values,
}

/// The digests and counts of all keys.
#[derive(Clone, Debug)]
pub(super) struct MerkleTree {
    partitions: Vec<PartitionSummary>,
    /// The number of tombstones of each leaf that has some.
    tombstones: BTreeMap<u16, u32>,
}

/// The digests and counts of one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct PartitionSummary {
    /// Tombstones included.
    pub(super) records: u64,
    pub(super) tombstones: u64,
    pub(super) bytes: u64,
    digest: u64,
    /// Empty until the partition has a key.
    leaves: Vec<u64>,
}

impl MerkleTree {
    pub(super) fn new() -> Self {
        Self { partitions: vec![PartitionSummary::default(); 256], tombstones: BTreeMap::new() }
    }

    /// Accounts for the change of a key. Empty versions stand for no record.
    pub(super) fn replace(&mut self, key: &KeyPosition, old: &Versions, new: &Versions) {
        let partition = &mut self.partitions[usize::from(key.partition())];
        partition.leaves.resize(256, 0);
        let change = digest_with_values(key, old) ^ digest_with_values(key, new);
        partition.digest ^= change;
        partition.leaves[usize::from(key.leaf() & 0xFF)] ^= change;
        let size = |it: &Versions| if it.is_empty() { 0 } else { (key.0.len() + it.bytes()) as u64 };
        partition.bytes = partition.bytes + size(new) - size(old);
        partition.records = partition.records + u64::from(!new.is_empty()) - u64::from(!old.is_empty());
        let (was, is) = (old.is_tombstone(), new.is_tombstone());
        if was != is {
            partition.tombstones = partition.tombstones + u64::from(is) - u64::from(was);
            let count = self.tombstones.remove(&key.leaf()).unwrap_or(0) + u32::from(is) - u32::from(was);
            self.tombstones.extend((count > 0).then_some((key.leaf(), count)));
        }
    }

    pub(super) fn partition(&self, partition: u8) -> &PartitionSummary {
        &self.partitions[usize::from(partition)]
    }

    /// The digests of a subtree's children; 0 for one without keys.
    pub(super) fn children(&self, subtree: Subtree) -> Vec<u64> {
        let leaf = |partition, at: usize| self.partition(partition).leaves.get(at).copied().unwrap_or(0);
        match subtree {
            Subtree::Root => self.partitions.iter().map(|partition| partition.digest).collect(),
            Subtree::Partition(partition) => {
                let branch =
                    |branch: usize| (0..16).fold(0, |digest, at| digest ^ leaf(partition, 16 * branch + at));
                (0..16).map(branch).collect()
            }
            Subtree::Branch(partition, branch) => {
                (0..16).map(|at| leaf(partition, 16 * usize::from(branch) + at)).collect()
            }
        }
    }

    pub(super) fn leaves_with_tombstones(&self) -> impl Iterator<Item = u16> {
        self.tombstones.keys().copied()
    }
}

/// The digest of one key in the tree; 0 without a record. An older copy of a disk may have given one dot to two values.
pub(super) fn digest_with_values(key: &KeyPosition, versions: &Versions) -> u64 {
    versions.siblings.iter().fold(digest_of(key, versions), |digest, it| {
        let of_value = it.value.as_ref().map_or(u64::MAX, |value| xxh32(value, 0).into());
        mix(mix(digest, it.stamp.0), of_value)
    })
}

/// The digest of the dots of one key; 0 without a record.
pub(super) fn digest_of(key: &KeyPosition, versions: &Versions) -> u64 {
    if versions.is_empty() {
        return 0;
    }
    let of_key = u64::from(xxh32(&key.0, 1)) << 32 | u64::from(xxh32(&key.0, 2));
    let dots = versions.clock.dots().iter().chain(versions.siblings.iter().map(|sibling| &sibling.dot));
    let dots = dots.chain(&versions.replaced);
    dots.fold(mix(of_key, versions.siblings.len() as u64), |digest, dot| {
        mix(mix(digest, dot.actor.0), dot.counter)
    })
}

fn mix(digest: u64, number: u64) -> u64 {
    Prng::new(digest ^ number).next_u64()
}
