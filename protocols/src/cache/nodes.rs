//! The entries of a policy in one vector, and the queues that link them by index. Knows no keys, only their hashes.

/// The number that a policy gives to an entry for as long as it is in the cache. Numbers of entries that left are used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId(pub u32);

/// An entry that a policy evicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evicted {
    /// Its number, which may belong to another entry once the call has returned.
    pub id: EntryId,
    /// The hash that it was inserted with.
    pub hash: u64,
}

/// No entry.
const NONE: u32 = u32::MAX;

/// What a policy keeps of an entry: 24 bytes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct ListNode {
    pub(super) hash: u64,
    pub(super) weight: u32,
    older: u32,
    newer: u32,
    /// In which of the policy's queues it is.
    pub(super) place: u8,
    /// The policy's count or mark of accesses.
    pub(super) uses: u8,
}

/// The entries of all queues of a policy.
#[derive(Clone, Debug)]
pub(super) struct Nodes {
    nodes: Vec<ListNode>,
    /// The last number that was given back; the others follow through `older`.
    free: u32,
    /// The most entries that the policy holds at a time, unless some weigh nothing.
    len_max: usize,
}

/// A queue of entries, oldest first. Its links stand in [`Nodes`] and form a ring, so renewing the oldest entry changes no link.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chain {
    /// Both ends are meaningless while the queue is empty.
    oldest: u32,
    newest: u32,
    /// The sum of the weights.
    pub(super) weight: u64,
    pub(super) len: usize,
}

impl Default for Chain {
    fn default() -> Self {
        Self { oldest: NONE, newest: NONE, weight: 0, len: 0 }
    }
}

impl Nodes {
    /// For a policy with this capacity, which may add an entry before it evicts another.
    pub(super) fn new(capacity: u64) -> Self {
        let len_max = usize::try_from(capacity).unwrap_or(usize::MAX).saturating_add(1);
        Self { nodes: Vec::new(), free: NONE, len_max }
    }

    #[inline]
    pub(super) fn get(&self, id: EntryId) -> &ListNode {
        &self.nodes[id.0 as usize]
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: EntryId) -> &mut ListNode {
        &mut self.nodes[id.0 as usize]
    }

    /// Appends a new entry to a queue, as its newest.
    #[inline]
    pub(super) fn add(&mut self, chain: &mut Chain, hash: u64, weight: u32, place: u8) -> EntryId {
        let node = ListNode { hash, weight, older: NONE, newer: NONE, place, uses: 0 };
        let id = if self.free == NONE {
            let id = u32::try_from(self.nodes.len()).ok().filter(|id| *id != NONE);
            self.grow();
            self.nodes.push(node);
            EntryId(id.expect("a policy has fewer than 2^32 - 1 entries"))
        } else {
            let id = EntryId(self.free);
            self.free = self.get(id).older;
            *self.get_mut(id) = node;
            id
        };
        self.append(chain, id);
        id
    }

    /// Doubles a full vector, but not beyond what the policy can use.
    fn grow(&mut self) {
        let len = self.nodes.len();
        if len == self.nodes.capacity() {
            self.nodes.reserve_exact(len.min(self.len_max.saturating_sub(len)));
        }
    }

    /// Takes an entry out of its queue and gives its number back.
    #[inline]
    pub(super) fn drop_from(&mut self, chain: &mut Chain, id: EntryId) -> Evicted {
        self.unlink(chain, id);
        let free = self.free;
        let node = self.get_mut(id);
        node.older = free;
        self.free = id.0;
        Evicted { id, hash: self.get(id).hash }
    }

    /// Appends an entry that is in no queue, as the newest.
    #[inline]
    pub(super) fn append(&mut self, chain: &mut Chain, id: EntryId) {
        let (older, newer) = if chain.len == 0 { (id.0, id.0) } else { (chain.newest, chain.oldest) };
        let node = self.get_mut(id);
        (node.older, node.newer) = (older, newer);
        chain.weight += u64::from(node.weight);
        chain.len += 1;
        (chain.oldest, chain.newest) = (newer, id.0);
        self.get_mut(EntryId(older)).newer = id.0;
        self.get_mut(EntryId(newer)).older = id.0;
    }

    /// Takes an entry out of its queue.
    #[inline]
    pub(super) fn unlink(&mut self, chain: &mut Chain, id: EntryId) {
        let ListNode { older, newer, weight, .. } = *self.get(id);
        self.get_mut(EntryId(older)).newer = newer;
        self.get_mut(EntryId(newer)).older = older;
        if chain.oldest == id.0 {
            chain.oldest = newer;
        }
        if chain.newest == id.0 {
            chain.newest = older;
        }
        chain.weight -= u64::from(weight);
        chain.len -= 1;
    }

    /// Makes an entry the newest of its queue.
    #[inline]
    pub(super) fn renew(&mut self, chain: &mut Chain, id: EntryId) {
        if chain.oldest == id.0 {
            (chain.oldest, chain.newest) = (self.get(id).newer, id.0);
        } else if chain.newest != id.0 {
            self.unlink(chain, id);
            self.append(chain, id);
        }
    }

    /// The entry that follows in its queue, towards the newest.
    #[inline]
    pub(super) fn newer(&self, chain: &Chain, id: EntryId) -> Option<EntryId> {
        (chain.newest != id.0).then(|| EntryId(self.get(id).newer))
    }
}

impl Chain {
    #[inline]
    pub(super) fn oldest(&self) -> Option<EntryId> {
        (self.len > 0).then_some(EntryId(self.oldest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_policy_has_no_spare_nodes() {
        let (mut nodes, mut chain) = (Nodes::new(1100), Chain::default());
        for hash in 0..=1100 {
            nodes.add(&mut chain, hash, 1, 0);
        }
        assert_eq!(nodes.nodes.capacity(), 1101);
        assert_eq!(nodes.add(&mut chain, 0, 0, 0), EntryId(1101), "an entry without weight still fits");
    }
}
