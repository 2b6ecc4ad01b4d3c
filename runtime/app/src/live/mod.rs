//! Live reads as server-sent events. The program's port and the API gateway share the stream.

mod event_id;
mod event_stream;
mod permission;
mod read_failure;
pub(crate) mod responder;

pub use event_stream::{EVENT_HEADERS, EventRead, EventStream, LAST_EVENT_ID, check_names, query_pairs};
pub use read_failure::ReadFailure;
