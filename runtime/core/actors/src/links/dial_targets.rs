//! The addresses that a node dials: those of its settings, and those that other nodes reported.

use std::collections::{BTreeMap, BTreeSet};

use synod_transport::{PeerName, Refusal, TransportError};

/// The addresses, with and without a name.
#[derive(Default)]
pub(crate) struct DialTargets {
    pub(crate) named: BTreeMap<PeerName, String>,
    /// The names whose addresses other nodes reported. A later report may replace those.
    pub(crate) learned: BTreeSet<PeerName>,
    /// The addresses of which the name is not known.
    pub(crate) seeds: BTreeSet<String>,
    /// The seeds that lead only to this node at present.
    pub(crate) own: BTreeSet<String>,
    /// Why a peer that was dialled was not reached last.
    pub(crate) obstacle: Option<Refusal>,
}

impl DialTargets {
    /// How many seeds may lead to another node.
    pub(crate) fn foreign_seeds(&self) -> usize {
        self.seeds.len() - self.own.len()
    }

    /// Notes why there is no link. Gives whether this node dials the peer.
    pub(crate) fn note(&mut self, refusal: &Refusal) -> bool {
        let is_seed = refusal.expected.is_none() && self.seeds.contains(&refusal.endpoint);
        if is_seed && refusal.error == TransportError::Myself {
            self.own.insert(refusal.endpoint.clone());
            return true;
        }
        if is_seed {
            self.own.remove(&refusal.endpoint);
        }
        let is_dialled = is_seed || refusal.expected.is_some();
        if is_dialled {
            self.obstacle = Some(refusal.clone());
        }
        is_dialled
    }
}
