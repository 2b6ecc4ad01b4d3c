//! The trait that runs disk jobs in order, off the arbiters.
//!
//! Not a thread pool: the order of jobs is the order in which they were submitted. In production a thread, in simulation a
//! local task that lets virtual time pass before each job.

/// Runs jobs in order.
pub trait Worker: Send + Sync + 'static {
    /// Queues a job. Jobs submitted after the worker has stopped are dropped, and what they own with them.
    fn submit(&self, job: Box<dyn FnOnce() + Send>);

    /// Queues a job that has time: it may run as late as when nothing else has come for a while, or when the worker ends.
    fn submit_idle(&self, job: Box<dyn FnOnce() + Send>) {
        self.submit(job);
    }

    /// Runs the rest of the calling job, which syncs once, before any other job. A simulation first lets the time of a sync pass.
    #[doc(hidden)]
    fn continue_with_sync(&self, rest: Box<dyn FnOnce() + Send>) {
        rest();
    }

    /// Runs the end of the calling job, before any other job. A simulation first lets the time of the job's bytes pass.
    ///
    /// A job whose bytes grow with the stored data publishes its result through this, as its last act.
    #[doc(hidden)]
    fn conclude_job(&self, end: Box<dyn FnOnce() + Send>) {
        end();
    }
}
