//! The limits of a kind's workflows, and the retry policy of a step.

use std::time::Duration;

use synod_actors::retry::Backoff;
use synod_cluster::limits::WaitNotice;

/// The limits of the workflows of one kind, for [`Kinds::with_workflow_options`](crate::model::kinds::registry::Kinds::with_workflow_options).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkflowOptions {
    /// Maximum number of steps of one workflow. It pauses before a further one. Default 10,000.
    pub steps_max: usize,
    /// Maximum size of one workflow's arguments, step names and results. It pauses before a further step. Default 4 MiB, maximum 32 MiB.
    pub bytes_max: usize,
    /// Maximum number of calls that run at once on one host. Default 1,024. Further ones wait, and placement keys and workflows take turns.
    ///
    /// A placement key without a running call of a workflow gets one above this number. For a service's own limit, use [`Limit`](synod_cluster::limits::Limit).
    pub calls_max: usize,
    /// How long the result of a workflow is kept, and with it its id. Default 24 hours.
    pub results_kept: Duration,
    /// The policy of steps that have none of their own.
    pub retry: RetryPolicy,
}

impl WorkflowOptions {
    pub(crate) const DEFAULT: Self = Self {
        steps_max: 10_000,
        bytes_max: 4 << 20,
        calls_max: 1_024,
        results_kept: Duration::from_secs(24 * 3_600),
        retry: RetryPolicy::pause_after(70),
    };

    /// The first rule that they break.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        let rules = [
            (self.steps_max > 0, "steps_max has to be 1 or more"),
            ((1..=32 << 20).contains(&self.bytes_max), "bytes_max has to be 1 byte to 32 MiB"),
            ((1..=1 << 20).contains(&self.calls_max), "calls_max has to be 1 to 1,048,576"),
            (self.results_kept >= Duration::from_secs(1), "results_kept has to be 1 second or more"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, rule)| rule)
    }
}

impl Default for WorkflowOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// How often a step is attempted. By default the workflow pauses after 70 attempts, with waits that double from 50 ms to 60 s.
///
/// ```
/// use synod::prelude::*;
///
/// async fn ping<E: Entity>(flow: &Workflow<E>) -> Result<(), StepError> {
///     let attempt = async |_key| {
///         tokio::net::TcpStream::connect("mail.example:25").await?;
///         Ok(())
///     };
///     flow.with_retry(RetryPolicy::fail_after(3)).call("ping", attempt).await
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    pub(crate) attempts: u32,
    pub(crate) pauses: bool,
    pub(crate) backoff: Backoff,
    pub(crate) timeout: Duration,
    pub(crate) notice: WaitNotice,
}

impl RetryPolicy {
    /// After so many failed attempts the workflow pauses, until an operator resumes it.
    #[must_use]
    pub const fn pause_after(attempts: u32) -> Self {
        let minute = Duration::from_secs(60);
        let backoff = Backoff::between(Duration::from_millis(50), minute);
        Self { attempts, pauses: true, backoff, timeout: minute, notice: WaitNotice::Problem }
    }

    /// After so many failed attempts the step fails for good.
    #[must_use]
    pub const fn fail_after(attempts: u32) -> Self {
        Self { pauses: false, ..Self::pause_after(attempts) }
    }

    /// With these waits between attempts.
    #[must_use]
    pub const fn backoff(self, backoff: Backoff) -> Self {
        Self { backoff, ..self }
    }

    /// With this limit for one attempt of a call. Default 60 s.
    #[must_use]
    pub const fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Says that failures and long waits of the step are expected, as at a customer's server.
    ///
    /// `synod status` then lists them, and does not fail. It still fails for a paused workflow, so use this with [`RetryPolicy::fail_after`].
    #[must_use]
    pub const fn expected(self) -> Self {
        Self { notice: WaitNotice::Note, ..self }
    }
}

impl Default for RetryPolicy {
    fn default() -> Self {
        WorkflowOptions::DEFAULT.retry
    }
}
