//! Exclusive ownership in the cluster: locks, and the rows that singletons and names claim.
//!
//! An owned row stands in the cluster's first map and vanishes with its owner's lease ([`Leaseholder`]). The log index at which the row was
//! written is the fencing token: it grows with every owner.
//!
//! **Why two nodes never own a row at the same time.** The map ends a lease when its time has passed in the log since the leader received the last
//! keep-alive, and log time never runs ahead of true time. The owner counts from before it sent that keep-alive, on its own clock, and relies on
//! four fifths of the time only. So it regards the row as lost before the map can give it to another node, as long as clocks differ by less than a
//! fifth.

pub use synod_cluster::locks::{Leaseholder, Lock, LockError, Ownership};
