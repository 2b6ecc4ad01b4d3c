//! The table of the bond halves that this node holds.
//!
//! Each node keeps the halves of its own actors. What a half does stands elsewhere.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use synod_transport::{Peer, PeerName, Role};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::target::Target;

/// How many halves a node keeps at most; beyond, a bond is refused.
pub(crate) const HALVES_MAX: usize = 1 << 20;
/// How many of them it keeps because one other node asked.
const PEER_HALVES_MAX: usize = 1 << 16;

/// The halves.
#[derive(Default)]
pub(crate) struct Bonds {
    table: Mutex<HalfTable>,
}

#[derive(Default)]
struct HalfTable {
    halves: BTreeMap<Half, HeldHalf>,
    /// How many there are because each node asked.
    asked: BTreeMap<PeerName, usize>,
}

/// What is kept of a half.
struct HeldHalf {
    /// Dropped when the half is taken out.
    _loosened: oneshot::Sender<()>,
    wish: HalfRequester,
}

/// Who wants a half to be held.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HalfRequester {
    /// This node.
    Own,
    /// The other actor's node.
    Theirs,
}

/// One end of a bond.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Half {
    /// The actor of this node.
    pub(crate) own: u64,
    /// One of this process as well stands under the incarnation [`Half::OWN`]: the real one may change while the bond holds.
    pub(crate) other: Target,
}

impl Half {
    pub(crate) const OWN: u64 = 0;
}

/// What became of an entry.
pub(crate) enum HalfInsertion {
    /// What is given completes when the half is taken out.
    Fresh(oneshot::Receiver<()>),
    Known,
    Full,
}

impl Bonds {
    /// Enters a half, once however often, unless there are too many.
    pub(crate) fn enter(&self, half: &Half, wish: HalfRequester) -> HalfInsertion {
        let mut table = self.table.lock();
        if table.halves.contains_key(half) {
            return HalfInsertion::Known;
        }
        let asked = table.asked.get(&half.other.node).copied().unwrap_or_default();
        if table.halves.len() >= HALVES_MAX || (wish == HalfRequester::Theirs && asked >= PEER_HALVES_MAX) {
            return HalfInsertion::Full;
        }
        let (kept, loosened) = oneshot::channel();
        table.halves.insert(half.clone(), HeldHalf { _loosened: kept, wish });
        if wish == HalfRequester::Theirs {
            table.asked.insert(half.other.node.clone(), asked + 1);
        }
        HalfInsertion::Fresh(loosened)
    }

    /// Takes a half out because the other actor has ended, and says so by `tell` unless it was loosened before: whoever loosens one
    /// afterwards comes too late, and whoever did hears nothing.
    pub(crate) fn end(&self, half: &Half, loosened: &mut oneshot::Receiver<()>, tell: impl FnOnce()) {
        let mut table = self.table.lock();
        if loosened.try_recv() == Err(TryRecvError::Empty) {
            tell();
            let _kept = table.remove(half);
        }
    }

    /// Takes a half out.
    pub(crate) fn leave(&self, half: &Half) {
        let _kept = self.table.lock().remove(half);
    }

    /// Whether an actor of this node is bound to one of a peer.
    pub(crate) fn joins(&self, own: u64, peer: &Peer) -> bool {
        let first = Target { node: peer.name.clone(), incarnation: peer.incarnation, actor: 0 };
        let table = self.table.lock();
        let next = table.halves.range(Half { own, other: first }..).next();
        peer.role == Role::Member
            && next.is_some_and(|(half, _)| half.own == own && half.other.is_of(&peer.name, peer.incarnation))
    }
}

impl HalfTable {
    fn remove(&mut self, half: &Half) -> Option<HeldHalf> {
        let kept = self.halves.remove(half)?;
        if kept.wish == HalfRequester::Theirs
            && let Some(asked) = self.asked.get_mut(&half.other.node)
        {
            *asked -= 1;
            if *asked == 0 {
                self.asked.remove(&half.other.node);
            }
        }
        Some(kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn half(own: u64, node: &str) -> Half {
        Half { own, other: Target { node: PeerName::new(node).unwrap(), incarnation: 1, actor: 7 } }
    }

    #[test]
    fn one_node_takes_no_more_than_its_share_and_what_it_gives_back_is_free() {
        let bonds = Bonds::default();
        let is_entered =
            |own, node, wish| !matches!(bonds.enter(&half(own, node), wish), HalfInsertion::Full);
        let most = PEER_HALVES_MAX as u64;
        assert!((0..most).all(|own| is_entered(own, "b", HalfRequester::Theirs)));
        assert!(!is_entered(most, "b", HalfRequester::Theirs));
        assert!(
            is_entered(most, "c", HalfRequester::Theirs) && is_entered(1, "b", HalfRequester::Theirs),
            "a share of its own, and a known one"
        );
        assert!(is_entered(most, "b", HalfRequester::Own), "what this node wants is nobody's share");
        for _ in 0..2 {
            bonds.leave(&half(1, "b"));
            bonds.leave(&half(most, "b"));
        }
        assert!(is_entered(1, "b", HalfRequester::Theirs) && !is_entered(most, "b", HalfRequester::Theirs));
    }
}
