//! Decodes a message, calls its handler and delivers the answer.

pub(crate) mod actor_type;
pub(crate) mod async_method;
mod deferred;
pub(crate) mod dispatch;
pub(crate) mod handler_scope;
pub(crate) mod open_answers;
mod reply_path;
