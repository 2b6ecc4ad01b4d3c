//! The sending side of a lane: batching, the send buffer and the replay buffer.

pub(crate) mod batch;
pub(crate) mod buffer;
pub(crate) mod held_lanes;
pub(crate) mod replay_buffer;
