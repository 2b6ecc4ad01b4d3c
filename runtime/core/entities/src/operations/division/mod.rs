//! Multiplies the shards of pools during a restore, without the program's code. Shards are ranges of a hash, so each *child* has one *parent*.
//!
//! | stored in a shard | goes to |
//! |---|---|
//! | states, event counts, workflows, kept answers, reminders, tombstones, and rows of collections, indexes and claims | the child of the entity |
//! | marks of collections, far reminders and erasures, heads of indexes, offsets of projections, ownership history, log time | all children |
//! | log index, and so fencing tokens | all children, as the highest of the pool |
//! | feeds | none |
//! | sends without a receipt | the outbox of their *receiver*, which handles them before newer sends |
//! | receipts for sends | none, because the names of their senders contain numbers of shards |
//! | receipts for callers | the child with the parent's number, if there is one |
//! | intents | each child with a locked entity |
//!
//! Sends cross pools, so all pools are rewritten. The result depends only on the backup and the numbers, so all nodes get the same bytes.

mod layout;
pub(crate) mod pools;
mod sends;
