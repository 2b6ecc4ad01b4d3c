//! The links of a node to its peers: what may be sent over each, what waits for answers, and who receives the frames of a protocol.
//!
//! Knows neither actors nor machines. The transport carries the bytes; `inbound` hands over what arrives.

mod barrier;
mod courier;
mod dead_incarnations;
mod dial_targets;
mod flow_control;
mod frame_body;
mod handshake;
mod large_messages;
mod link_holder;
mod link_table;
mod manifests;
mod member_incarnations;
mod node_searches;
mod protocol_receivers;
mod quarantine;
mod reachability;
mod reply_future;
mod requests;
mod send_error;
mod session;

pub(crate) use barrier::reply_after_messages;
pub use courier::{Courier, Encode, Inbox, Spoken};
pub(crate) use flow_control::flow::Flow;
pub(crate) use flow_control::wait_queue::WaitQueue;
pub(crate) use frame_body::{put, put_value};
pub use handshake::admission::{Admission, Eviction, Origin};
pub use handshake::capability::Capability;
pub use handshake::closure_epoch::{CLOSED_FOR_WRITES, ClosureEpoch};
pub use handshake::format_level::{FormatLevel, MIGRATION_ADVICE, UPGRADE_ADVICE};
pub use handshake::greetings::Greetings;
pub(crate) use handshake::identity::GREETINGS;
pub use handshake::identity::{ClusterIdentity, GREETING_BYTES_MAX};
pub(crate) use large_messages::incoming::{IncomingGuard, ParcelAction};
pub(crate) use large_messages::outgoing::{Parcel, ParcelResult};
pub use link_holder::LinkHolder;
pub use link_table::Links;
pub(crate) use manifests::Agreement;
pub(crate) use quarantine::Quarantine;
pub(crate) use reachability::Reachability;
pub(crate) use reply_future::ReplyFuture;
pub(crate) use requests::link_deadlines::LinkDeadlines;
pub(crate) use requests::reply::{ReplyBody, ReplyResult};
pub(crate) use send_error::{LinkSendError, Unsent};
pub use session::Session;
