//! The one driver of all protocols: it feeds machines their inputs and carries out their effects.
//!
//! `Driver` is the only actor that drives protocols, with the only `match` over effects. One driver hosts all machines of a
//! protocol, or several share them. Each turn takes everything that arrived, steps the machines concerned, sends one frame
//! per peer and makes one write to the log; what has to wait for that write waits in the machine's [`synod_protocols::interpreter`]. Group commit follows:
//! while one write is being made durable, the next one gathers.
//!
//! An application's own protocol is one `impl Protocol`: [`Node::host`](crate::Node::host) gives it disk, links and metrics, and a [`Host`] is
//! needed only when it applies entries to something.

mod apply_backlog;
mod applying;
mod create_error;
mod deadlines;
mod disk;
mod effects;
mod handle;
mod host;
mod hosting;
mod inbox;
mod input_queue;
mod input_queues;
mod keys;
mod machine_instance;
mod machines;
mod meters;
mod network;
mod panic_guard;
mod snapshot;
mod snapshot_jobs;
mod start;
mod state;
#[cfg(test)]
mod tests;
mod turn;
mod wakes;

pub use create_error::CreateError;
pub(crate) use disk::log_writes::encode_records;
pub use handle::CommandError;
#[doc(hidden)]
pub use handle::DriverHandle;
pub use host::{Effected, Host, PlainHost};
#[doc(hidden)]
pub use meters::DriverMeters;
#[cfg(feature = "sim")]
pub(crate) use network::frame::put as put_message;
#[doc(hidden)]
pub use network::peer_watches::Vigil;
pub use snapshot::frozen::Frozen;
pub use snapshot::thaw::{Thaw, Thawed};
#[doc(hidden)]
pub use snapshot::throttle::Throttle;
#[doc(hidden)]
pub use start::{Context, Limits};
#[doc(hidden)]
pub use state::Driver;
