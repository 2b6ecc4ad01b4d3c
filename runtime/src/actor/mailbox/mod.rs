//! The receiving side: an actor's mailbox, and the pump that passes its messages to the handlers.

pub(crate) mod actor_type;
pub(crate) mod ask_deadlines;
pub(crate) mod ask_table;
pub(crate) mod async_method;
mod deferred;
pub(crate) mod dispatch;
pub(crate) mod item;
pub(crate) mod local_message;
pub(crate) mod open_answers;
pub(crate) mod pump;
pub(crate) mod queue;
mod reply_path;
pub(crate) mod signals;
mod traced_response;
pub(crate) mod window_accounts;
