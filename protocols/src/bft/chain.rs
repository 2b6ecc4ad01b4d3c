//! The blocks that a member holds: candidates that it voted for, and the final chain since the stable checkpoint.
//!
//! The chain is linked backwards from a final block by digests, so a block from any peer can be checked.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::bft::block::{BlockId, RequestBlock};

#[derive(Clone, Debug, Default)]
pub(super) struct BlockChain {
    candidates: BTreeMap<BlockId, Arc<RequestBlock>>,
    /// Candidates that a restored snapshot covers. Until that is stable, other members may need them to reach it.
    skipped: BTreeMap<BlockId, Arc<RequestBlock>>,
    finals: BTreeMap<u64, (BlockId, Arc<RequestBlock>)>,
    /// The size of the final blocks that have requests.
    final_bytes: usize,
    /// The height up to which no final block is missing.
    complete: u64,
    /// The final block from which linking began, and its highest ancestor that is missing.
    gap: Option<(BlockId, BlockId)>,
}

impl BlockChain {
    pub(super) fn add(&mut self, id: BlockId, block: Arc<RequestBlock>) {
        self.candidates.insert(id, block);
    }

    /// Moves the ancestors of a final block into the chain. A gap is closed before a later block is taken up.
    pub(super) fn link(&mut self, finalized: BlockId) {
        while self.gap.is_some() || finalized.slot.height > self.complete {
            let (top, mut wanted) = self.gap.take().unwrap_or((finalized, finalized));
            while wanted.slot.height > self.complete {
                let Some(block) = self.candidates.remove(&wanted) else {
                    self.gap = Some((top, wanted));
                    return;
                };
                debug_assert_eq!(block.slot(), wanted.slot, "a block is kept under its own id");
                debug_assert!(!self.finals.contains_key(&wanted.slot.height), "a height becomes final once");
                let parent = block.parent;
                self.final_bytes += counted(&block);
                self.finals.insert(wanted.slot.height, (wanted, block));
                wanted = parent;
            }
            self.complete = self.complete.max(top.slot.height);
            self.candidates.retain(|id, _| id.slot > top.slot);
        }
    }

    /// Drops what the state after `block` makes useless.
    pub(super) fn forget_upto(&mut self, block: BlockId) {
        let height = block.slot.height;
        self.finals = self.finals.split_off(&(height + 1));
        self.final_bytes = self.finals.values().map(|(_, block)| counted(block)).sum();
        self.candidates.retain(|id, _| id.slot.height > height);
        self.skipped.retain(|id, _| id.slot.height > height);
        self.skip_to(height);
    }

    /// No block up to this height has to be fetched any more.
    pub(super) fn skip_to(&mut self, height: u64) {
        self.complete = self.complete.max(height);
        self.skipped.extend(self.candidates.extract_if(.., |id, _| id.slot.height <= height));
    }

    /// The final block that has to be fetched next, and the height at which the gap ends.
    pub(super) fn missing(&self) -> Option<(BlockId, u64)> {
        self.gap.map(|(_, wanted)| (wanted, self.complete))
    }

    pub(super) fn final_at(&self, height: u64) -> Option<&(BlockId, Arc<RequestBlock>)> {
        self.finals.get(&height)
    }

    pub(super) fn find(&self, id: &BlockId) -> Option<&Arc<RequestBlock>> {
        let in_chain = self.final_at(id.slot.height).filter(|(found, _)| found == id);
        in_chain.map(|(_, block)| block).or_else(|| self.candidates.get(id)).or_else(|| self.skipped.get(id))
    }

    pub(super) fn above(&self, height: u64) -> impl Iterator<Item = &Arc<RequestBlock>> {
        let finals = self.finals.range(height + 1..).map(|(_, (_, block))| block);
        finals.chain(self.candidates.values().filter(move |block| block.slot().height > height))
    }

    pub(super) fn candidates(&self) -> usize {
        self.candidates.len()
    }

    pub(super) fn final_bytes(&self) -> usize {
        self.final_bytes
    }

    pub(super) fn bytes(&self) -> usize {
        self.above(0).chain(self.skipped.values()).map(|block| block.size()).sum()
    }
}

fn counted(block: &RequestBlock) -> usize {
    if block.requests.is_empty() { 0 } else { block.size() }
}
