//! The one seam between a node and the world: clock, spawner, seed, transport and disk.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use synod_protocols::{Incarnation, Timestamp};
use synod_storage::{Disk, Worker};
use synod_transport::{PeerName, Receiver, Role, Transport};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::idle_time::TimeSkips;

/// What a node takes from the world.
#[derive(Clone)]
pub struct Env {
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// Where actors and disk work run.
    pub spawner: Arc<dyn Spawner>,
    /// From which every random choice of the node follows. In production drawn from the operating system.
    pub seed: u64,
    /// How the node reaches its peers.
    pub network: Arc<dyn Network>,
    /// What the node keeps; `None` for a node that keeps nothing.
    pub disk: Option<Arc<dyn Disk>>,
}

impl Env {
    /// Runs a blocking job on the disk, on a worker of its own. `None` without a disk.
    ///
    /// # Errors
    /// Those of the job, or the worker did not start.
    #[doc(hidden)]
    pub async fn on_disk<T: Send + 'static>(
        &self,
        name: &str,
        job: impl FnOnce(&dyn Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<Option<T>> {
        let Some(disk) = self.disk.clone() else { return Ok(None) };
        let (worker, (sender, done)) = (self.spawner.worker(name)?, oneshot::channel());
        // The caller may have stopped waiting.
        worker.submit(Box::new(move || drop(sender.send(job(&*disk)))));
        done.await.map_err(|_| io::Error::other("the disk worker stopped"))?.map(Some)
    }
}

/// Time as the node sees it.
pub trait Clock: Send + Sync + 'static {
    /// Monotonic time since an arbitrary origin of this process.
    fn now(&self) -> Timestamp;

    /// [`Clock::now`], or what it was some milliseconds ago where that is known for less: for what may be off by so much.
    fn lately(&self) -> Timestamp {
        self.now()
    }

    /// The time by which the length of a handler is measured. Only in a simulation does it differ from [`Clock::now`]:
    /// there it includes the work that the running handler has declared.
    fn work_time(&self) -> Timestamp {
        self.now()
    }

    /// [`Clock::work_time`], as exact as [`Clock::lately`].
    fn work_time_lately(&self) -> Timestamp {
        self.lately()
    }

    /// Time since the Unix epoch, for logs, certificates and programs: no decision of a protocol rests on it.
    fn wall(&self) -> Duration;

    /// How long to set a tokio timer so that this clock advances by `span`. The two differ only for a simulated clock that drifts.
    fn timer_delay(&self, span: Duration) -> Duration {
        span
    }

    /// Only the clock of a simulation skips idle time.
    #[doc(hidden)]
    fn time_skips(&self) -> Option<&TimeSkips> {
        None
    }
}

/// What begins work on a thread.
pub type Start = Box<dyn FnOnce() + Send>;

/// Spawns a task on this thread, for one more allocation than `actix::spawn` takes.
///
/// Tokio compiles about 4,000 lines of LLVM IR for each type of future that it spawns. Boxed futures share one copy.
pub fn spawn_boxed(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    actix_rt::spawn(task.boxed_local())
}

/// Where work runs.
pub trait Spawner: Send + Sync + 'static {
    /// How many places for actors there are, at least one. Work of one place runs on one thread.
    fn places(&self) -> usize;

    /// Runs `start` on the thread of place `place % places()`, where it may spawn local tasks and start actors.
    fn start_at(&self, place: usize, start: Start);

    /// Runs `start` on the thread that carries the node's links, if that is shared with protocols; gives it back if not.
    ///
    /// # Errors
    /// Links have a thread of their own, or run with everything else.
    fn start_by_links(&self, start: Start) -> Result<(), Start> {
        Err(start)
    }

    /// Whether [`Spawner::start_by_links`] takes work.
    fn has_thread_by_links(&self) -> bool {
        false
    }

    /// Whether work that may run code of the program is given to [`Spawner::start_by_links`] too.
    fn runs_program_by_links(&self) -> bool {
        false
    }

    /// Whether the places are threads of this node alone, in real time. Only then does a watchdog look for work that hangs or aborts.
    fn has_threads(&self) -> bool {
        false
    }

    /// How late a thread without handlers has woken recently. A member with a much longer delay than its peers stops leading.
    fn wake_delay(&self) -> Duration {
        Duration::ZERO
    }

    /// A worker of its own for disk work.
    ///
    /// # Errors
    /// When the operating system gives no thread.
    fn worker(&self, name: &str) -> io::Result<Arc<dyn Worker>>;
}

/// Opens the node's end of the network.
pub trait Network: Send + Sync + 'static {
    /// Starts a transport that tells `receiver` what arrives.
    ///
    /// # Errors
    /// [`NetworkError`] says which address or credential was unusable; nothing runs then.
    fn open(&self, request: Open) -> Result<Arc<dyn Transport>, NetworkError>;
}

/// What a node tells the network when it opens its end.
pub struct Open {
    /// The node's or client's name, which its credential has to bear.
    pub name: PeerName,
    /// Whether it is a node or a client, which its credential has to bear out.
    pub role: Role,
    /// The cluster's name.
    pub cluster: String,
    /// This process start.
    pub incarnation: Incarnation,
    /// Where to listen.
    pub bind: SocketAddr,
    /// For back-off jitter.
    pub seed: u64,
    /// Who hears what arrives.
    pub receiver: Arc<dyn Receiver>,
}

/// Why the network could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// The address is not free or not ours.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// The address asked for.
        address: SocketAddr,
        /// What the operating system said.
        source: io::Error,
    },
    /// The credential does not fit the node, or a setting is impossible; the text says which.
    #[error("{0}")]
    Unusable(String),
}
