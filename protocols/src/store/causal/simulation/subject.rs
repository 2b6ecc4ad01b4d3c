//! Adapts a causal replica to the simulator.

use crate::log::SnapshotMeta;
use crate::sim::{Holder, Subject};
use crate::store::causal::config::Config;
use crate::store::causal::message::Message;
use crate::store::causal::record::{CausalRecord, Update};
use crate::store::causal::state::Causal;
use crate::types::{NodeId, StoreId};

impl Subject for Causal {
    fn situate(config: &mut Config, store: StoreId, _rejoin: bool) {
        config.disk = store;
    }

    /// Any disk may be lost at any time, also with the only copy of a write.
    fn can_spare(_node: NodeId, _holders: &[Holder<Self>]) -> bool {
        true
    }

    fn leads(&self) -> bool {
        false
    }

    fn message_size(message: &Message) -> usize {
        32 + match message {
            Message::Have { clock, floor, .. } => 1 + size_of_val(clock.dots()) + size_of_val(floor.dots()),
            Message::Push { after, update } => 2 + size_of_val(after.dots()) + update.bytes(),
            Message::Pull { clock } => 3 + size_of_val(clock.dots()),
            Message::Batch { updates, .. } => 4 + updates.iter().map(Update::bytes).sum::<usize>(),
            Message::Copy { .. } => 5,
            Message::Page { page, .. } | Message::Values { page, .. } => 6 + page.bytes(),
            Message::AskCounter { .. } | Message::Counter { .. } => 7,
            Message::Compare(question) => 8 + size_of_val(question.clock.dots()),
        }
    }

    fn record_size(_record: &CausalRecord) -> usize {
        0
    }

    fn ends_at(_record: &CausalRecord, _snapshot: &SnapshotMeta) -> bool {
        false
    }
}
