//! Stores of registers: single values on which a majority of nodes agrees, without a leader and without a log.
//!
//! The rules are those of [`synod_protocols::paxos::registers`]. A member asks its own proposer; other nodes and clients ask any member.

pub use synod_cluster::registers::{
    Change, Condition, Register, RegisterCause, RegisterError, Registers, Standing, StoreStatus, Written,
};
