//! Chooses the member of a group that receives a request.

use synod_actors::actor::{ActorRef, Interface};
use synod_protocols::prng::Prng;
use synod_wire::address::stable_hash;

use crate::names::row::identity;

/// How a member of a group is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice<'a> {
    /// Each in its turn.
    RoundRobin,
    /// Any.
    Random,
    /// The one with the fewest requests that were sent from this node and are not answered. Among equals, one on this node.
    Idle,
    /// The same for the same key. When a member comes or goes, only the keys that it gets or had move (rendezvous hashing).
    Key(&'a [u8]),
}

impl Choice<'_> {
    /// Chooses one of `actors`. `turn` is another number each time. `load` gives how much an actor has to do, and whether it is on another node.
    pub(super) fn of<I: Interface>(
        self,
        actors: &[ActorRef<I>],
        turn: u64,
        load: impl Fn(&ActorRef<I>) -> (usize, bool),
    ) -> Option<&ActorRef<I>> {
        let at = |number: u64| actors.get(usize::try_from(number % actors.len().max(1) as u64).ok()?);
        match self {
            Self::RoundRobin => at(turn),
            Self::Random => at(Prng::new(turn).next_u64()),
            Self::Idle => {
                // Equals take turns.
                let from = usize::try_from(turn % actors.len().max(1) as u64).unwrap_or_default();
                let (before, after) = actors.split_at(from);
                after.iter().chain(before).min_by_key(|actor| load(actor))
            }
            Self::Key(key) => {
                let key = stable_hash(key);
                actors.iter().max_by_key(|actor| weight(key, &identity(actor)))
            }
        }
    }
}

/// How much a member wants a key. The highest weight wins.
fn weight(key: u64, member: &str) -> u64 {
    Prng::fork(key, stable_hash(member.as_bytes())).next_u64()
}
