//! The one driver of all protocols: it feeds machines their inputs and carries out their effects.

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
pub(crate) mod input_queues;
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
pub use disk::log_writes::encode_records;
pub use handle::CommandError;
pub use handle::DriverHandle;
pub use host::{Effected, Host, PlainHost};
pub use meters::DriverMeters;
pub use network::frame::put as put_message;
pub use network::peer_watches::Vigil;
pub use snapshot::frozen::Frozen;
pub use snapshot::thaw::{Thaw, Thawed};
pub use snapshot::throttle::Throttle;
pub use start::{Context, Limits};
pub use state::Driver;
