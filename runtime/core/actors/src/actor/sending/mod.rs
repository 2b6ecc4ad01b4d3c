//! The sending side: takes a message from a reference to a mailbox, a link or an entity router.

pub(crate) mod actor_wait;
pub(crate) mod ask;
pub(crate) mod entity_target;
pub(crate) mod local_ask;
pub(crate) mod outgoing;
pub(crate) mod remote_request;
pub(crate) mod remote_send;
pub(crate) mod route;
pub(crate) mod window_charge;
