//! Collections: the sorted rows of one entity.

mod converted;
mod merges;
mod on_disk;
mod page_cache;
mod refused_conversions;
mod reruns;
mod shelf;
mod sweep;
mod typed;
