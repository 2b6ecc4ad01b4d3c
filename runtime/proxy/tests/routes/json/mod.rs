//! What the host does for a route: it converts the JSON, and keeps a read from writing.

pub(super) mod program;
mod reading_handlers;
mod reads;
mod refusals;
mod round_trips;
mod values;
