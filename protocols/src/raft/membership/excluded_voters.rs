//! Reports the voters whose votes do not count, for operators.
//!
//! Decides nothing: whose word counts is said by the configuration.

use std::collections::BTreeMap;

use crate::raft::state::{Raft, RoleState};
use crate::raft::status::Flaw;
use crate::small_code::CollectMap;
use crate::types::{NodeId, StoreId};

impl Raft {
    /// The members whose word does not count, or must not, as far as this node knows.
    pub(crate) fn flaws(&self) -> BTreeMap<NodeId, Flaw> {
        if let RoleState::Leader(lead) = &self.standing {
            let strangers = lead.strangers.iter();
            return strangers.filter_map(|(&node, it)| self.flaw(node, it.store, it.rejoin)).collect_map();
        }
        let (own, voice) = (self.config.id, self.voice());
        let own = match self.membership().member(own) {
            Some(member) if !member.recognises(voice) => self.flaw(own, voice.store, voice.renewed),
            Some(_) if self.reverted == Some(true) => Some((own, Flaw::SetBack)),
            Some(_) | None => None,
        };
        own.into_iter().collect_map()
    }

    /// Why the word of a member from this disk does not count.
    fn flaw(&self, node: NodeId, store: StoreId, rejoins: bool) -> Option<(NodeId, Flaw)> {
        let named = self.membership().member(node)?.store;
        let is_other = rejoins || named.is_some_and(|named| named != store);
        Some((node, if is_other { Flaw::OtherDisk { rejoins } } else { Flaw::OtherDuty }))
    }
}
