//! The one driver of all protocols: it feeds machines their inputs and carries out their effects.
//!
//! One driver hosts all machines of a
//! protocol, or several share them. Each turn takes everything that arrived, steps the machines concerned, sends one frame
//! per peer and makes one write to the log. Each machine's [interpreter](crate::protocols::interpreter) holds back the messages that
//! depend on that write. While the disk syncs one write, the driver collects the records for the next one.
//!
//! An application's own protocol is one `impl Protocol`: [`Node::host`](crate::Node::host) gives it disk, links and metrics, and a [`Host`] is
//! needed only when it applies entries to something.

pub use synod_cluster::driver::{CommandError, CreateError, Effected, Frozen, Host, PlainHost, Thaw, Thawed};
