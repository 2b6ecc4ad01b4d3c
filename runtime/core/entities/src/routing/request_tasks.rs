//! Chooses the thread for the tasks of a sender's requests.
//!
//! Where the links share a thread with the protocols, a thread for actors would only pass a request on to it, and the answer back. So a few
//! small requests run beside the links. Under load they move to a thread for actors, because a node has only one for its links.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::env::{Spawner, spawn_boxed};
use tokio::sync::oneshot;

/// Requests stay beside the links while their sender has at most so many for other nodes.
const BY_LINKS_MAX: usize = 2;
/// A larger request also makes them move.
const BY_LINKS_BYTES_MAX: usize = 1 << 10;
/// They come back after so many requests below both limits. Many clients leave gaps too, and a move in each one would slow them.
const RETURN_AFTER: usize = 16;

/// Starts the requests of one sender.
pub(super) struct RequestTasks {
    spawner: Arc<dyn Spawner>,
    has_thread_by_links: bool,
    /// Each [`MovableRequest`] holds a clone.
    running: Arc<()>,
}

/// Where the requests to one thread of a host run. They never run on two threads at once, because their frames would overtake each other.
pub(super) struct RequestPlace {
    /// The place for actors that they use otherwise.
    number: usize,
    is_remote: bool,
    /// How many more light requests it takes until they may run beside the links.
    until_return: AtomicUsize,
    /// Shared by its open requests. Only a request on the links' thread changes the flag, so no other request is being polled then.
    is_by_links: Mutex<Weak<AtomicBool>>,
}

/// A request that may run beside the links.
struct MovableRequest {
    request: BoxFuture<'static, ()>,
    place: Arc<RequestPlace>,
    is_by_links: Arc<AtomicBool>,
    _running: Arc<()>,
}

impl RequestTasks {
    pub(super) fn new(spawner: Arc<dyn Spawner>) -> Self {
        let has_thread_by_links = spawner.has_thread_by_links();
        Self { spawner, has_thread_by_links, running: Arc::default() }
    }

    pub(super) fn start(&self, place: &Arc<RequestPlace>, request: BoxFuture<'static, ()>) {
        if !self.has_thread_by_links || !place.is_remote {
            return self.spawner.start_at(place.number, Box::new(move || drop(spawn_boxed(request))));
        }
        let running = self.running.clone();
        place.note_start(Arc::strong_count(&running) - 1);
        let is_by_links = place.join();
        let request = MovableRequest { request, place: place.clone(), is_by_links, _running: running };
        if !request.is_by_links.load(Ordering::Acquire) {
            return request.start_by_actors(&*self.spawner);
        }
        let spawner = self.spawner.clone();
        let start = Box::new(move || drop(spawn_boxed(request.run_by_links(spawner))));
        if let Err(start) = self.spawner.start_by_links(start) {
            self.spawner.start_at(place.number, start);
        }
    }
}

impl RequestPlace {
    pub(super) fn new(number: usize, is_remote: bool) -> Arc<Self> {
        Arc::new(Self { number, is_remote, until_return: AtomicUsize::new(0), is_by_links: Mutex::default() })
    }

    /// Call it with the size of each request.
    pub(super) fn note_size(&self, bytes: usize) {
        if bytes > BY_LINKS_BYTES_MAX {
            self.until_return.store(RETURN_AFTER, Ordering::Relaxed);
        }
    }

    /// `requests` counts those of the whole sender, with the new one. An update that a race loses only shifts a move.
    fn note_start(&self, requests: usize) {
        let left = self.until_return.load(Ordering::Relaxed).saturating_sub(1);
        self.until_return.store(if requests > BY_LINKS_MAX { RETURN_AFTER } else { left }, Ordering::Relaxed);
    }

    /// Whether its open requests are beside the links. Without any, this chooses anew.
    fn join(&self) -> Arc<AtomicBool> {
        let mut known = self.is_by_links.lock();
        known.upgrade().unwrap_or_else(|| {
            let is_by_links = Arc::new(AtomicBool::new(self.is_light()));
            *known = Arc::downgrade(&is_by_links);
            is_by_links
        })
    }

    fn is_light(&self) -> bool {
        self.until_return.load(Ordering::Relaxed) == 0
    }
}

impl MovableRequest {
    async fn run_by_links(mut self, spawner: Arc<dyn Spawner>) {
        let has_ended = poll_fn(|task| {
            if self.is_by_links.load(Ordering::Relaxed) && self.place.is_light() {
                return self.request.as_mut().poll(task).map(|()| true);
            }
            self.is_by_links.store(false, Ordering::Release);
            Poll::Ready(false)
        })
        .await;
        if has_ended {
            return;
        }
        // Its timers stay with this thread's runtime, and panic if they are polled after its end. So it ends with this task.
        let (mut alive, ended) = oneshot::channel::<()>();
        let request = self.request;
        self.request = Box::pin(async move {
            tokio::select! {
                biased;
                _ = ended => {}
                () = request => {}
            }
        });
        self.start_by_actors(&*spawner);
        alive.closed().await;
    }

    fn start_by_actors(self, spawner: &dyn Spawner) {
        spawner.start_at(self.place.number, Box::new(move || drop(spawn_boxed(self.run()))));
    }

    async fn run(mut self) {
        self.request.as_mut().await;
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use synod_actors::env::Start;
    use synod_storage::Worker;
    use tokio::task::yield_now;

    use super::*;

    /// Starts everything on the test's thread, and notes where it was meant to run.
    #[derive(Default)]
    struct NotingSpawner(Mutex<Vec<&'static str>>);

    impl Spawner for NotingSpawner {
        fn places(&self) -> usize {
            1
        }

        fn start_at(&self, _place: usize, start: Start) {
            self.0.lock().push("actors");
            start();
        }

        fn start_by_links(&self, start: Start) -> Result<(), Start> {
            self.0.lock().push("links");
            start();
            Ok(())
        }

        fn worker(&self, _name: &str) -> io::Result<Arc<dyn Worker>> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    impl NotingSpawner {
        /// The starts since the last call, once the tasks have had their turns.
        async fn starts(&self) -> Vec<&'static str> {
            for _ in 0..4 {
                yield_now().await;
            }
            std::mem::take(&mut *self.0.lock())
        }
    }

    /// Starts a request, which ends when the result is dropped.
    fn open(tasks: &RequestTasks, place: &Arc<RequestPlace>) -> oneshot::Sender<()> {
        let (answer, answered) = oneshot::channel::<()>();
        tasks.start(place, Box::pin(async move { answered.await.unwrap_or_default() }));
        answer
    }

    #[expect(clippy::disallowed_methods, reason = "the test has no node")]
    fn run_test(test: impl AsyncFnOnce(&NotingSpawner, &RequestTasks)) {
        let spawner = Arc::new(NotingSpawner::default());
        let tasks = RequestTasks::new(spawner.clone());
        spawner.0.lock().clear();
        actix_rt::System::new().block_on(test(&spawner, &tasks));
    }

    #[test]
    fn only_a_small_request_to_another_node_passes_no_thread_for_actors() {
        run_test(async |spawner, tasks| {
            let (remote, own) = (RequestPlace::new(0, true), RequestPlace::new(0, false));
            for (place, bytes, thread) in
                [(&remote, 300, "links"), (&own, 300, "actors"), (&remote, 3_000, "actors")]
            {
                place.note_size(bytes);
                drop(open(tasks, place));
                assert_eq!(spawner.starts().await, [thread]);
            }
        });
    }

    #[test]
    fn a_request_that_has_moved_ends_with_its_task_beside_the_links() {
        run_test(async |spawner, _| {
            let (answer, answered) = oneshot::channel::<()>();
            let request = MovableRequest {
                request: Box::pin(async move { answered.await.unwrap_or_default() }),
                place: RequestPlace::new(0, true),
                is_by_links: Arc::new(AtomicBool::new(false)),
                _running: Arc::default(),
            };
            let by_links = spawn_boxed(request.run_by_links(Arc::new(NotingSpawner::default())));
            spawner.starts().await;
            assert!(!answer.is_closed());
            by_links.abort();
            spawner.starts().await;
            assert!(answer.is_closed());
        });
    }

    #[test]
    fn a_gap_in_the_load_does_not_bring_requests_back() {
        run_test(async |spawner, tasks| {
            let place = RequestPlace::new(0, true);
            place.note_size(3_000);
            for number in 1..=RETURN_AFTER {
                drop(open(tasks, &place));
                assert_eq!(spawner.starts().await, [if number < RETURN_AFTER { "actors" } else { "links" }]);
            }
        });
    }

    #[test]
    fn under_load_all_requests_leave_the_links_until_it_is_over() {
        run_test(async |spawner, tasks| {
            let place = RequestPlace::new(0, true);
            let [first, second] = [(); 2].map(|()| open(tasks, &place));
            assert_eq!(spawner.starts().await, ["links", "links"]);
            let third = open(tasks, &place);
            assert_eq!(spawner.starts().await, ["links", "actors"]);
            drop(third);
            assert_eq!(spawner.starts().await, [""; 0]);
            drop(first);
            assert_eq!(spawner.starts().await, ["actors"], "it takes its answer where the third has run");
            for _ in 0..RETURN_AFTER {
                drop(open(tasks, &place));
                assert_eq!(spawner.starts().await, ["actors"], "the second is still open");
            }
            drop(second);
            assert_eq!(spawner.starts().await, ["actors"]);
            drop(open(tasks, &place));
            assert_eq!(spawner.starts().await, ["links"]);
        });
    }
}
