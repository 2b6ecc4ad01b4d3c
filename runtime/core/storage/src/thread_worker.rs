//! A worker of its own thread.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use crate::worker::Worker;

/// How long nothing has to come until the jobs run that have time.
const IDLE: Duration = Duration::from_millis(10);

/// Runs jobs on one named thread, which ends when the worker is dropped and the jobs queued until then are done.
#[derive(Debug)]
pub struct ThreadWorker {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    jobs: Option<Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

enum Job {
    InOrder(Box<dyn FnOnce() + Send>),
    Idle(Box<dyn FnOnce() + Send>),
}

impl ThreadWorker {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the operating system gives no thread.
    #[expect(clippy::disallowed_methods, reason = "the seam to the operating system's threads")]
    pub fn start(name: &str) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || work(&queue))?;
        Ok(Self { state: Mutex::new(State { jobs: Some(jobs), thread: Some(thread) }) })
    }

    /// Lets the jobs queued so far run, then ends the thread and waits for its end. Later jobs are dropped.
    pub fn shutdown(&self) {
        let (jobs, thread) = {
            let mut state = self.state.lock();
            (state.jobs.take(), state.thread.take())
        };
        drop(jobs);
        // A job that drops the last handle runs on the thread itself, which cannot wait for its own end.
        if let Some(thread) = thread.filter(|thread| thread.thread().id() != thread::current().id()) {
            thread.join().expect("what panics in a job is caught");
        }
    }

    fn send(&self, job: Job) {
        let state = self.state.lock();
        if let Some(jobs) = &state.jobs {
            jobs.send(job).expect("the thread lives as long as jobs may come");
        }
    }
}

/// Runs a job. One that panics is not the end of the others.
fn run(job: Box<dyn FnOnce() + Send>) {
    if catch_unwind(AssertUnwindSafe(job)).is_err() {
        tracing::error!(worker = thread::current().name(), "a job of the disk has panicked");
    }
}

/// Runs what comes until nothing more can come.
fn work(queue: &Receiver<Job>) {
    let mut idle = Vec::new();
    loop {
        let next = if idle.is_empty() {
            queue.recv().map_err(|_| RecvTimeoutError::Disconnected)
        } else {
            queue.recv_timeout(IDLE)
        };
        match next {
            Ok(Job::InOrder(job)) => run(job),
            Ok(Job::Idle(job)) => idle.push(job),
            Err(RecvTimeoutError::Timeout) => idle.drain(..).for_each(run),
            Err(RecvTimeoutError::Disconnected) => return idle.into_iter().for_each(run),
        }
    }
}

impl Worker for ThreadWorker {
    fn submit(&self, job: Box<dyn FnOnce() + Send>) {
        self.send(Job::InOrder(job));
    }

    fn submit_idle(&self, job: Box<dyn FnOnce() + Send>) {
        self.send(Job::Idle(job));
    }
}

impl Drop for ThreadWorker {
    fn drop(&mut self) {
        self.shutdown();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn jobs_run_in_order_and_shutdown_waits_for_them() {
        let worker = ThreadWorker::start("disk").expect("a thread");
        let (sender, receiver) = channel();
        for number in 0..100 {
            let sender = sender.clone();
            worker.submit(Box::new(move || sender.send(number).expect("the test listens")));
        }
        worker.shutdown();
        let late = sender.clone();
        worker.submit(Box::new(move || late.send(1000).expect("the test listens")));
        drop(sender);
        assert_eq!(receiver.iter().collect::<Vec<_>>(), (0..100).collect::<Vec<_>>());
    }

    #[test]
    fn a_job_that_has_time_lets_all_others_go_first() {
        let worker = ThreadWorker::start("disk").expect("a thread");
        let (sender, receiver) = channel();
        let say = |word| {
            let sender = sender.clone();
            Box::new(move || sender.send(word).expect("the test listens"))
        };
        // Whatever is submitted while the first job runs has come when the others begin.
        let (release, gate) = channel::<()>();
        worker.submit(Box::new(move || gate.recv().expect("the test releases")));
        worker.submit_idle(say("idle"));
        worker.submit(say("first"));
        worker.submit(say("second"));
        release.send(()).expect("the job waits");
        assert_eq!(receiver.iter().take(3).collect::<Vec<_>>(), ["first", "second", "idle"]);
        worker.submit_idle(say("last"));
        worker.shutdown();
        assert_eq!(receiver.recv(), Ok("last"), "the end of the worker waits for no idleness");
    }

    #[test]
    fn a_job_that_panics_is_the_end_of_no_other() {
        let worker = ThreadWorker::start("disk").expect("a thread");
        let (sender, receiver) = channel();
        worker.submit_idle(Box::new(|| panic!("on purpose")));
        worker.submit(Box::new(|| panic!("on purpose")));
        worker.submit(Box::new(move || sender.send(()).expect("the test listens")));
        assert_eq!(receiver.recv(), Ok(()));
    }

    #[test]
    fn a_job_may_drop_the_last_handle() {
        let worker = Arc::new(ThreadWorker::start("disk").expect("a thread"));
        let (sender, receiver) = channel();
        let last = Arc::clone(&worker);
        let (release, gate) = channel::<()>();
        worker.submit(Box::new(move || {
            gate.recv().expect("the test releases");
            drop(last);
            sender.send(()).expect("the test listens");
        }));
        drop(worker);
        release.send(()).expect("the job waits");
        receiver.recv().expect("the job came to its end");
    }
}
