//! What stands in the log of a shard. No behaviour.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::shard::MessageId;

use crate::services::entities::outbox::Posted;

/// A command of a shard. It stands in logs: what a version has written is never changed, and what is new is another variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Command {
    /// A process is to own the shard from here on.
    Claim {
        /// Its name, which no other process has.
        owner: u64,
        /// How many shards there are. The first claim decides.
        shards: u32,
    },
    /// Changes of a tenure that take effect together.
    Write {
        /// The tenure.
        tenure: u64,
        /// The number of the round within it.
        round: u64,
        /// The changes, in order.
        changes: Vec<Change>,
    },
}

/// The answer to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer {
    /// It took effect, now or before, or has none: the succession says which.
    Done,
    /// There are so many shards, and not as many as the claim said. It had no effect.
    OtherShards(u32),
}

/// What changes in a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Change {
    /// Something happens to an entity.
    Entity {
        /// Its kind and id, as `kind/id`.
        name: String,
        /// What happens.
        deed: Deed,
    },
    /// A letter changed something, and is answered.
    Answered {
        /// The letter.
        letter: MessageId,
        /// The first letter of its sender whose answer may not have arrived.
        first: u64,
        /// The packed answer.
        answer: Bytes,
    },
    /// A message that an entity has sent was answered.
    Arrived(u64),
}

/// What can happen to an entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Deed {
    /// An event, encoded.
    Event(Bytes),
    /// The state after all events so far, which are not needed any more.
    State(Bytes),
    /// It is deleted, with everything that is kept of it.
    Delete,
    /// It sends a message to another entity.
    Send(Posted),
    /// It sends itself a message later, in place of an earlier one of that name.
    Remind {
        /// The name.
        name: String,
        /// After how many milliseconds.
        after_ms: u64,
        /// The message.
        posted: Posted,
        /// Its date in milliseconds since 1970, if it has one. The log has that as a change of its own.
        #[serde(skip)]
        date_ms: Option<u64>,
    },
    /// It does not send itself the message of that name.
    Forget(String),
}

impl Deed {
    /// About how many bytes it takes.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Event(bytes) | Self::State(bytes) => bytes.len(),
            Self::Send(posted) => posted.to.len() + posted.body.len(),
            Self::Remind { name, posted, .. } => name.len() + posted.to.len() + posted.body.len(),
            Self::Forget(name) => name.len(),
            Self::Delete => 0,
        }
    }
}

impl Change {
    /// How many bytes it takes in the log, at most.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Entity { name, deed: deed @ (Deed::Event(_) | Deed::State(_)) } => {
                24 + name.len() + deed.size()
            }
            Self::Entity { name, deed } => 52 + name.len() + deed.size(),
            Self::Answered { answer, .. } => 44 + answer.len(),
            Self::Arrived(_) => 18,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode_body;

    #[test]
    fn no_change_is_larger_than_its_size() {
        let (name, bytes, most) = ("n".repeat(1100), Bytes::from(vec![0; 70_000]), u64::MAX);
        let posted = Posted { to: name.clone(), message: u32::MAX, body: bytes.clone() };
        let deeds = [
            Deed::Event(bytes.clone()),
            Deed::State(bytes.clone()),
            Deed::Delete,
            Deed::Send(posted.clone()),
            Deed::Remind { name: "r".repeat(70_000), after_ms: most, posted, date_ms: Some(most) },
            Deed::Forget("r".repeat(70_000)),
        ];
        let letter = MessageId { sender: most, number: most };
        let others = [Change::Answered { letter, first: most, answer: bytes }, Change::Arrived(most)];
        let changes = deeds.map(|deed| Change::Entity { name: name.clone(), deed });
        for (number, change) in changes.iter().chain(&others).enumerate() {
            assert!(encode_body(change).len() <= change.size(), "change {number}");
        }
    }
}
