//! The local cache beside quick_cache and moka: threads read keys of a Zipf distribution, and insert each key that they miss.

mod command;
mod contestant;
mod load;

pub(crate) use command::CacheCommand;
