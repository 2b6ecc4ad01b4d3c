//! An actor's mailbox: its queue, signals, open asks and windows.

pub(crate) mod ask_deadlines;
pub(crate) mod ask_table;
pub(crate) mod item;
pub(crate) mod local_message;
pub(crate) mod queue;
pub(crate) mod signals;
pub(crate) mod triage;
pub(crate) mod window_accounts;
