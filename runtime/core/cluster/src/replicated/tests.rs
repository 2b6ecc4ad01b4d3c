//! Without a cluster: the application side, with its sessions, unreadable commands and snapshots; and whom requests ask.

mod caller;
mod host;
mod search;
