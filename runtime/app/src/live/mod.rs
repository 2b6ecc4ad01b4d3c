//! Live reads as server-sent events. The program's port and the API gateway share the stream, and sockets share its failures.

mod event_id;
pub(crate) mod event_stream;
pub(crate) mod permission;
pub(crate) mod read_failure;
pub(crate) mod responder;

pub use event_stream::{EVENT_HEADERS, EventRead, EventStream, LAST_EVENT_ID, check_names, query_pairs};
pub use read_failure::ReadFailure;
