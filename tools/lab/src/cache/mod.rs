//! `synod cache`: replays a recorded trace with several eviction policies and sizes.

mod command;
mod plot;
mod replay;
mod trace;

pub(crate) use command::CacheCommand;
