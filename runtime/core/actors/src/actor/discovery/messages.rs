//! The messages that look up an actor by name, or a node by number.

use serde::{Deserialize, Serialize};

/// The interface under which a node is looked for: its number stands in the place of a name. Earlier versions know of none.
pub(crate) const NODE: &str = "synod.node";

/// The interface that is found on a node while it stops its program's actors. Earlier versions never find it.
pub(crate) const STOPPING: &str = "synod.stopping";

/// The interface that a node looks up before it closes a link. The peer sends no more messages to actors, and replies after its last one.
/// Earlier versions reply at once.
pub(crate) const CLOSING: &str = "synod.closing";

/// What a node asks: an actor by its name, to be called by an interface.
#[derive(Serialize, Deserialize)]
pub(crate) struct LookupRequest {
    pub(crate) name: String,
    pub(crate) interface: String,
}

/// What it is told.
#[derive(Serialize, Deserialize)]
pub(crate) enum LookupReply {
    Found(u64),
    NotFound,
    WrongInterface(Vec<String>),
    Denied,
    /// Of a node; nothing if it is not known there.
    Node(Option<NodeLocation>),
}

/// A node as another one knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLocation {
    pub(crate) name: String,
    /// Where it is dialled, or was reached last.
    pub(crate) endpoint: Option<String>,
    /// Whether a connection to it is up.
    pub is_linked: bool,
}
