//! The address of an actor, as references, watches and bonds hold it.

use synod_transport::PeerName;

use super::terminated::{BondEnded, Terminated};

/// Which actor.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    pub node: PeerName,
    pub incarnation: u64,
    /// Slot and generation.
    pub actor: u64,
}

impl Target {
    /// Whether it is an actor of this process of a node.
    pub(crate) fn is_of(&self, node: &PeerName, incarnation: u64) -> bool {
        self.node == *node && self.incarnation == incarnation
    }

    /// What an actor that is bound to it is told of its end.
    pub(crate) fn ended(&self, terminated: Terminated) -> BondEnded {
        BondEnded { node: self.node.clone(), incarnation: self.incarnation, actor: self.actor, terminated }
    }
}
