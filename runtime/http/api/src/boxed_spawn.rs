//! Spawns cold tasks with little machine code.

use actix_rt::task::JoinHandle;
use futures_util::FutureExt;

/// Like `actix_rt::spawn`, which compiles about 20 KB for each type of future. Boxed futures share one copy.
pub fn spawn_boxed(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    actix_rt::spawn(task.boxed_local())
}
