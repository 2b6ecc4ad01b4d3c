//! The commands in the log of a shard.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::shard::MessageId;

use crate::persistence::outbox::OutboxMessage;

/// A command of a shard. It stands in logs: what a version has written is never changed, and what is new is another variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardCommand {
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
        changes: Vec<ShardChange>,
    },
    /// As `Write`, in the form of `packed_changes`. It needs a finished upgrade.
    Packed { tenure: u64, round: u64, changes: Bytes },
}

/// The answer to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardCommandResult {
    /// It took effect, now or before, or has none: the succession says which.
    Done,
    /// There are so many shards, and not as many as the claim said. It had no effect.
    OtherShards(u32),
}

/// What changes in a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardChange {
    /// Something happens to an entity.
    Entity {
        /// Its kind and id, as `kind/id`.
        name: String,
        /// What happens.
        deed: EntityAction,
    },
    /// A message changed something, and is answered.
    Answered {
        /// The message.
        letter: MessageId,
        /// The first message of its sender whose answer may not have arrived.
        first: u64,
        /// The packed answer.
        answer: Bytes,
    },
    /// A message that an entity has sent was answered.
    Arrived(u64),
    /// Sorted rows change. It needs format level 2.
    Row(RowUpdate),
}

/// What can happen to the sorted rows of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RowUpdate {
    Put {
        key: Bytes,
        value: Bytes,
    },
    Remove(Bytes),
    /// Removes all rows with this prefix, which includes the key space.
    Clear(Bytes),
}

/// What can happen to an entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntityAction {
    /// An event, encoded.
    Event(Bytes),
    /// The state after all events so far, which are not needed any more.
    State(Bytes),
    /// It is deleted, with everything that is kept of it.
    Delete,
    /// It sends a message to another entity.
    Send(OutboxMessage),
    /// It sends itself a message later, in place of an earlier one of that name.
    Remind {
        /// The name.
        name: String,
        /// After how many milliseconds.
        after_ms: u64,
        /// The message.
        posted: OutboxMessage,
        /// Its date in milliseconds since 1970, if it has one. The log has that as a change of its own.
        #[serde(skip)]
        date_ms: Option<u64>,
    },
    /// It does not send itself the message of that name.
    Forget(String),
    /// As `State`, for a side record that expires. It needs a finished upgrade.
    Keep {
        /// The record's state.
        value: Bytes,
        /// For at least how many milliseconds.
        for_ms: u64,
    },
}

impl EntityAction {
    /// About how many bytes it takes.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Event(bytes) | Self::State(bytes) | Self::Keep { value: bytes, .. } => bytes.len(),
            Self::Send(posted) => posted.to.len() + posted.body.len(),
            Self::Remind { name, posted, .. } => name.len() + posted.to.len() + posted.body.len(),
            Self::Forget(name) => name.len(),
            Self::Delete => 0,
        }
    }
}

impl RowUpdate {
    /// How many bytes it takes in the log, at most.
    pub(crate) const fn size(&self) -> usize {
        match self {
            Self::Put { key, value } => 24 + key.len() + value.len(),
            Self::Remove(key) | Self::Clear(key) => 24 + key.len(),
        }
    }
}

impl From<RowUpdate> for ShardChange {
    fn from(change: RowUpdate) -> Self {
        Self::Row(change)
    }
}

impl ShardChange {
    /// How many bytes it takes in the log, at most.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Entity { name, deed: action @ (EntityAction::Event(_) | EntityAction::State(_)) } => {
                24 + name.len() + action.size()
            }
            Self::Entity { name, deed: action } => 52 + name.len() + action.size(),
            Self::Answered { answer, .. } => 44 + answer.len(),
            Self::Arrived(_) => 18,
            Self::Row(change) => change.size(),
        }
    }
}

pub(crate) fn size_of_all(changes: &[ShardChange]) -> usize {
    changes.iter().map(ShardChange::size).sum()
}

#[cfg(test)]
mod tests {
    use synod_wire::encode_body;

    use super::*;

    #[test]
    fn no_change_is_larger_than_its_size() {
        let (name, bytes, most) = ("n".repeat(1100), Bytes::from(vec![0; 70_000]), u64::MAX);
        let posted = OutboxMessage { to: name.clone(), message: u32::MAX, body: bytes.clone() };
        let actions = [
            EntityAction::Event(bytes.clone()),
            EntityAction::State(bytes.clone()),
            EntityAction::Keep { value: bytes.clone(), for_ms: most },
            EntityAction::Delete,
            EntityAction::Send(posted.clone()),
            EntityAction::Remind { name: "r".repeat(70_000), after_ms: most, posted, date_ms: Some(most) },
            EntityAction::Forget("r".repeat(70_000)),
        ];
        let letter = MessageId { sender: most, number: most };
        let others = [
            RowUpdate::Put { key: bytes.clone(), value: bytes.clone() }.into(),
            RowUpdate::Remove(bytes.clone()).into(),
            ShardChange::Answered { letter, first: most, answer: bytes },
            ShardChange::Arrived(most),
        ];
        let changes = actions.map(|action| ShardChange::Entity { name: name.clone(), deed: action });
        for (number, change) in changes.iter().chain(&others).enumerate() {
            assert!(encode_body(change).len() <= change.size(), "change {number}");
        }
    }
}
