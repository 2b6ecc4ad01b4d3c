//! The links of a node to its peers: what may be sent over each, what waits for answers, and who receives the frames of a protocol.
//!
//! Knows neither actors nor machines. The transport carries the bytes; `inbound` hands over what arrives.

mod admission;
mod answer;
mod arrivals;
mod cancelled;
mod capability;
mod courier;
mod dial_targets;
mod flow;
mod framed;
mod graves;
mod greetings;
mod identity;
mod line;
mod links;
mod manifests;
mod owing;
mod parcels;
mod pending;
mod quarantine;
mod send_error;
mod session;
mod sought;
mod tally;
mod view;
mod waiting;
mod way;

pub(crate) use admission::{Admission, Eviction, Origin};
pub(crate) use answer::{Answer, Body};
pub(crate) use arrivals::{Opened, Taken};
pub(crate) use capability::Capability;
pub use courier::{Courier, Encode, Inbox, Spoken};
pub(crate) use flow::Flow;
pub(crate) use framed::{put, put_value};
pub(crate) use greetings::Greetings;
pub(crate) use identity::{ClusterIdentity, GREETING_BYTES_MAX, GREETINGS};
pub(crate) use line::Line;
pub(crate) use links::Links;
pub(crate) use manifests::Agreement;
pub(crate) use parcels::{Parcel, Settled};
pub(crate) use quarantine::Quarantine;
pub(crate) use send_error::{SendError, Unsent};
pub(crate) use session::Session;
pub(crate) use waiting::Waiting;
pub(crate) use way::Way;
