//! Work besides users' requests: epochs, the right to vote, copies to new members and tombstone collection.

pub(crate) mod epoch_change;
pub(crate) mod epoch_discovery;
pub(crate) mod forced_recovery;
pub(crate) mod scans;
pub(crate) mod voting_right;
