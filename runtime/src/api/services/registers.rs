//! Stores of registers: single values on which a majority of nodes agrees, without a leader and without a log.
//!
//! Each register is decided by Paxos. A member of the store proposes by itself, and other nodes and clients ask any member.

pub use synod_cluster::registers::{
    Change, Condition, Register, RegisterCause, RegisterError, Registers, Standing, StoreStatus, Written,
};
