//! The world as a node finds it in production: the system's clock, one arbiter per core, threads for disk work.
//!
//! The only file of this crate that starts arbiters or reads a clock of the operating system.

use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::AtomicU64;
#[cfg(target_os = "linux")]
use std::sync::atomic::Ordering;
use std::sync::{OnceLock, mpsc};
use std::thread::{self, available_parallelism};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{io, sync::Arc};

use actix_rt::{Arbiter, System};
use rustix::time::{ClockId, clock_gettime};
use synod_protocols::Timestamp;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::start::link_thread::LinkThread;
use crate::start::wake_probe::WakeProbe;
use synod_actors::env::{Clock, Spawner, Start};
use synod_storage::{ThreadWorker, Worker};

/// Monotonic time since this clock was made. On Linux it goes on while the machine is suspended (`CLOCK_BOOTTIME`), so that nobody who wakes
/// holds a lease or a leader for younger than it is.
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has the coarse clock"))]
pub(crate) struct SystemClock {
    origin: Duration,
    /// The tick of the operating system's coarse clock at which the time was read last, and what it was then.
    tick: AtomicU64,
    lately: AtomicU64,
}

/// What deadlines and leases go by.
#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
/// What deadlines and leases go by; whether it goes on in suspension is the operating system's to say.
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// Places for actors: one arbiter, that is one thread, each; and one for the links, if they share it with protocols.
pub(crate) struct Arbiters {
    arbiters: Vec<Arbiter>,
    /// One for each arbiter: what goes the arbiter's own way costs a task each time.
    entrances: Vec<UnboundedSender<Start>>,
    links: Option<Arbiter>,
    runs_program_by_links: bool,
    /// The actix system, if the caller had none. It stops with the arbiters.
    own_system: Option<System>,
    /// Only the members of a cluster start it.
    wake_probe: OnceLock<WakeProbe>,
}

impl Default for SystemClock {
    fn default() -> Self {
        Self { origin: since_boot(), tick: AtomicU64::new(0), lately: AtomicU64::new(0) }
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp(nanos(since_boot().saturating_sub(self.origin)))
    }

    #[cfg(target_os = "linux")]
    fn lately(&self) -> Timestamp {
        // Reads a number that the kernel has written down, where the exact time is reckoned from a counter of the processor.
        let tick = nanos(read(ClockId::MonotonicCoarse));
        if self.tick.load(Ordering::Acquire) == tick {
            return Timestamp(self.lately.load(Ordering::Relaxed));
        }
        let now = self.now();
        self.lately.store(now.0, Ordering::Relaxed);
        self.tick.store(tick, Ordering::Release);
        now
    }

    #[expect(clippy::disallowed_methods, reason = "the seam to the operating system's clock")]
    fn wall(&self) -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }
}

/// Monotonic time since some moment before this process began.
fn since_boot() -> Duration {
    read(CLOCK)
}

fn read(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    let (seconds, nanos) = (u64::try_from(time.tv_sec), u32::try_from(time.tv_nsec));
    Duration::new(seconds.unwrap_or_default(), nanos.unwrap_or_default())
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl Arbiters {
    /// Starts `count` arbiters, or one per core, and the one that links may need.
    ///
    /// # Errors
    /// When the operating system gives no thread.
    pub(crate) fn start(count: Option<NonZeroUsize>, links: LinkThread) -> io::Result<Self> {
        if System::try_current().is_none() {
            return Self::start_in_own_system(count, links);
        }
        let count = count.or_else(|| available_parallelism().ok()).map_or(1, NonZeroUsize::get);
        let arbiters = (0..count).map(|_| Arbiter::try_new()).collect::<io::Result<Vec<_>>>()?;
        let runs_program_by_links = links == LinkThread::WithProtocols;
        let links = links.has_arbiter().then(Arbiter::try_new).transpose()?;
        let entrances = arbiters.iter().map(entrance).collect();
        Ok(Self {
            arbiters,
            entrances,
            links,
            runs_program_by_links,
            own_system: None,
            wake_probe: OnceLock::new(),
        })
    }

    /// The system gets a new thread, because actix registers it in the thread that creates it.
    #[expect(clippy::disallowed_methods, reason = "the seam to the operating system's threads")]
    fn start_in_own_system(count: Option<NonZeroUsize>, links: LinkThread) -> io::Result<Self> {
        let (sender, started) = mpsc::channel();
        let system_thread = thread::Builder::new().name("synod-system".to_owned()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let runner = System::with_tokio_rt(|| runtime);
            let arbiters = Self::start(count, links).map(|mut arbiters| {
                arbiters.own_system = Some(System::current());
                arbiters
            });
            // After a failure, this stops the arbiters that did start.
            drop(sender.send(arbiters.inspect_err(|_| System::current().stop())));
            runner.run()
        })?;
        started.recv().unwrap_or_else(|_| {
            let error = system_thread.join().ok().and_then(Result::err);
            Err(error.unwrap_or_else(|| io::Error::other("the thread of the actix system panicked")))
        })
    }
}

/// A way onto an arbiter, for as long as it runs or somebody may use it.
fn entrance(arbiter: &Arbiter) -> UnboundedSender<Start> {
    let (sender, mut starts) = unbounded_channel::<Start>();
    arbiter.spawn(async move {
        while let Some(start) = starts.recv().await {
            // As in a task of its own, it takes nothing else along.
            if catch_unwind(AssertUnwindSafe(start)).is_err() {
                tracing::error!("what was to begin on a thread for actors panicked");
            }
        }
    });
    sender
}

impl Spawner for Arbiters {
    fn places(&self) -> usize {
        self.arbiters.len()
    }

    fn start_at(&self, place: usize, start: Start) {
        // An arbiter that has stopped takes nothing: the node is shutting down, and so is whoever asked.
        drop(self.entrances[place % self.entrances.len()].send(start));
    }

    fn start_by_links(&self, start: Start) -> Result<(), Start> {
        let Some(links) = &self.links else { return Err(start) };
        links.spawn_fn(start);
        Ok(())
    }

    fn has_thread_by_links(&self) -> bool {
        self.links.is_some()
    }

    fn runs_program_by_links(&self) -> bool {
        self.runs_program_by_links
    }

    fn has_threads(&self) -> bool {
        true
    }

    fn wake_delay(&self) -> Duration {
        self.wake_probe.get_or_init(WakeProbe::start).delay()
    }

    fn worker(&self, name: &str) -> io::Result<Arc<dyn Worker>> {
        Ok(Arc::new(ThreadWorker::start(name)?))
    }
}

impl Drop for Arbiters {
    fn drop(&mut self) {
        for arbiter in self.arbiters.iter().chain(&self.links) {
            arbiter.stop();
        }
        self.own_system.iter().for_each(System::stop);
    }
}

/// A seed that nobody can guess.
#[expect(clippy::disallowed_methods, reason = "the seam to the operating system's chance")]
pub(crate) fn entropy() -> io::Result<u64> {
    getrandom::u64().map_err(io::Error::other)
}
