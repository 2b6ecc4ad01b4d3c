//! Typed rows in the cluster's first map, for the few facts that all nodes of a service have to agree on.

mod changes;
mod error;
pub(crate) mod follow;
mod handle;
mod leadership;
mod long_poll;
mod prefix;
mod update_attempts;
mod update_queues;
mod watch;

pub use changes::Changes;
pub use error::RowsError;
pub use follow::RowChange;
pub(crate) use follow::follow;
pub use handle::Rows;
pub(crate) use long_poll::EncodedRow;
pub use prefix::prefix_of;
