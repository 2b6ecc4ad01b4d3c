//! Stores of registers: single values on which a majority of nodes agrees, without a leader and without a log.

mod backup;
mod declared;
mod entrusting;
mod error;
mod export;
mod founding;
mod handle;
mod key;
mod key_server;
mod local_store;
mod namespace;
mod node;
mod readiness;
mod records;
mod restore;
mod server;
mod status;
mod stores;
mod window;

pub use backup::RegisterBackup;
pub use error::{RegisterCause, RegisterError};
pub use export::{PART_PREFIX as REGISTER_PARTS, is_empty_frame};
pub use founding::REGISTER_KEYS;
pub use handle::{Registers, Written};
pub use records::StoreRecords;
pub use status::StoreStatus;
pub(crate) use stores::register_stores;
pub use synod_protocols::paxos::registers::{Change, Condition, Register, Standing};
