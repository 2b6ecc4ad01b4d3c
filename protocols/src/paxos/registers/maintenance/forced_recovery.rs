//! Makes one node the only member of a store that has lost its majority for good.
//!
//! This is no step of the protocol. An operator does it to a stopped node, and changes that only the lost members accepted are gone.

use bytes::Bytes;

use crate::paxos::acceptor::{Acceptor, Proposal};
use crate::paxos::ballot::Ballot;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::known_members::{KnownMembers, Standing};
use crate::paxos::registers::record::{MEMBERS, Record};
use crate::types::{NodeId, StoreId};

impl KnownMembers {
    /// The records by which `node` decides alone from its next start on, with their keys. They have to be written together.
    /// `self` is the record under the empty key of the disk `store`.
    #[must_use]
    pub fn of_survivor(&self, node: NodeId, store: StoreId) -> [(Bytes, Record); 2] {
        let members = self.roster.clone().unwrap_or_default().alone(node, store);
        // The next epoch is chosen by a compare-and-set on the number of this one.
        let value = Cell::holding(members.epoch(), members.encode());
        let ballot = Ballot { round: members.first_round(), ..Ballot::ZERO };
        let mut chosen = Acceptor::default();
        chosen.accept(Proposal { ballot, value }).expect("a new acceptor has promised nothing");
        let kept = Self {
            standing: Standing::Voter,
            members: [node].into(),
            roster: Some(members),
            is_used: true,
            ..Self::default()
        };
        [(Bytes::new(), Record::Acquaintances(kept)), (Bytes::from_static(MEMBERS), Record::Register(chosen))]
    }
}
