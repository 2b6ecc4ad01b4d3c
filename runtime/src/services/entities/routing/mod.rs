//! Finds the owner of a shard, and sends it the messages for its entities.

pub(crate) mod call_bundle;
mod deferred_calls;
pub(crate) mod directory;
mod fair_order;
pub(crate) mod handle;
pub(crate) mod hosted_declarations;
pub(crate) mod locator;
pub(crate) mod outbox_sender;
pub(crate) mod packing;
pub(crate) mod placement_follower;
pub(crate) mod placement_server;
pub(crate) mod placement_store;
pub(crate) mod pool_sender;
pub(crate) mod pools;
mod queue_answers;
mod queue_backlog;
mod queue_stream;
mod request_tasks;
pub(crate) mod routes;
mod ruled_calls;
pub(crate) mod shard_queue;
pub(crate) mod shard_task;
pub(crate) mod shared_sender;
pub(crate) mod stored_replica;
pub(crate) mod stream_order;
