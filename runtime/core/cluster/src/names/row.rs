//! The rows of names: where they stand, and how they name an actor.

use bytes::BytesMut;
use synod_actors::actor::{ActorRef, ActorSystem, Interface};
use synod_wire::{Form, decode, encode};

use crate::kv::{Consistency, Kv, KvError};
use crate::row_requests;

/// The rows of names that one actor has.
pub(super) const ACTORS: &str = "synod/names/actors/";
/// The rows of groups, one for each member.
pub(super) const GROUPS: &str = "synod/names/groups/";
/// The longest encoded reference, in bytes.
const REFERENCE_BYTES: usize = 256;

/// Where the actors of one name stand.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum NameLocation {
    /// One actor has the name.
    Actor(String),
    /// Any number of actors have it.
    Group(String),
}

impl NameLocation {
    /// What the keys of its rows begin with.
    pub(super) fn prefix(&self) -> String {
        match self {
            Self::Actor(name) => format!("{ACTORS}{name}"),
            Self::Group(name) => format!("{GROUPS}{name}/"),
        }
    }

    /// The key of an actor's row.
    pub(super) fn key<I: Interface>(&self, actor: &ActorRef<I>) -> String {
        match self {
            Self::Actor(_) => self.prefix(),
            Self::Group(_) => format!("{}{}", self.prefix(), identity(actor)),
        }
    }

    /// What tells the actor from others of this process, whatever incarnation that takes.
    pub(super) fn local_key<I: Interface>(&self, actor: &ActorRef<I>) -> String {
        match self {
            Self::Actor(_) => self.prefix(),
            Self::Group(_) => format!("{}{}", self.prefix(), actor.target().actor),
        }
    }

    /// The actors that have the name and serve the interface, in the order of their keys.
    pub(super) async fn read<I: Interface>(
        &self,
        system: &ActorSystem,
        map: &Kv,
    ) -> Result<Vec<ActorRef<I>>, KvError> {
        if let Self::Actor(_) = self {
            // Not a range: other names may begin with this one.
            let row = map.get(&self.prefix(), Consistency::Linearizable).await?.value;
            return Ok(row.and_then(|row| actor(system, &row.value)).into_iter().collect());
        }
        let prefix = self.prefix();
        let rows = row_requests::list(map, &prefix).await?;
        // The name of another group may begin with this one and a slash.
        let own = rows.iter().filter(|row| !row.key[prefix.len()..].contains('/'));
        Ok(own.filter_map(|row| actor(system, &row.value)).collect())
    }
}

/// What names an actor in the whole cluster, for ever.
pub(super) fn identity<I: Interface>(actor: &ActorRef<I>) -> String {
    let target = actor.target();
    format!("{}.{}.{}", target.node, target.incarnation, target.actor)
}

/// What a row says of an actor, behind the owner that every claim names.
pub(super) fn note<I: Interface>(actor: &ActorRef<I>) -> String {
    format!("{} {}", actor.target().actor, I::NAME)
}

/// The node, incarnation, number and interface of a row's actor.
pub(super) fn parse(value: &[u8]) -> Option<(&str, u64, u64, &str)> {
    let mut words = std::str::from_utf8(value).ok()?.splitn(5, ' ');
    let (node, incarnation, _claim) = (words.next()?, words.next()?, words.next()?);
    let (actor, interface) = (words.next()?, words.next()?);
    Some((node, incarnation.parse().ok()?, actor.parse().ok()?, interface))
}

/// The actor of a row, if it is named by this interface.
fn actor<I: Interface>(system: &ActorSystem, value: &[u8]) -> Option<ActorRef<I>> {
    let (node, incarnation, actor, interface) = parse(value)?;
    // As references travel in messages.
    let mut encoded = BytesMut::new();
    encode(&(node, incarnation, actor), Form::Compact, &mut encoded).ok()?;
    let reference: ActorRef<I> = decode(&encoded, REFERENCE_BYTES).ok()?;
    (interface == I::NAME).then(|| system.bind(&reference))
}
