//! [`Explanation`]: what a client has learnt from its calls, and why each instance gets calls or not.

use std::fmt;
use std::time::Duration;

use synod::protocols::balance::{EjectionCause, Reason};
use synod::protocols::resilience::BreakerState;

/// The state of a client at one moment. It prints as one line for the client, and one for each instance.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Explanation {
    /// The name of the service or dependency.
    pub callee: String,
    /// The state of the circuit breaker.
    pub breaker: BreakerState,
    /// The calls that hold a place in the bulkhead.
    pub in_progress: u32,
    /// The retries that the budget allows now.
    pub retries_left: u64,
    /// Every registered instance, in the order of their ids.
    pub instances: Vec<InstanceExplanation>,
}

/// One instance, as a client sees it. The numbers begin again when it returns to the client's list.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InstanceExplanation {
    /// The instance's id.
    pub id: String,
    /// Whether it gets calls.
    pub standing: Standing,
    /// The attempts that went to it.
    pub calls: u64,
    /// How many of those failed.
    pub failures: u64,
    /// The peak EWMA of its latency.
    pub latency: Option<Duration>,
    /// Why it got its last attempt.
    pub last_reason: Option<Reason>,
}

/// Why an instance gets calls or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Standing {
    /// It gets calls.
    InUse,
    /// It is in another zone, and gets calls if too few instances of the own zone are left.
    OtherZone,
    /// It fails its checks, but gets calls for a while because all instances do.
    LastResort,
    /// This client's calls showed that it fails.
    Ejected {
        /// What the calls showed.
        cause: EjectionCause,
        /// The time until its next trial call.
        trial_in: Duration,
    },
    /// It fails its checks, or its node is gone.
    Unhealthy,
    /// It is in maintenance.
    Maintenance,
    /// It lacks a tag of the policy, an address, or the client's interface.
    NoMatch,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { callee, breaker, in_progress, retries_left, instances } = self;
        write!(
            f,
            "{callee}: breaker {breaker}, {in_progress} calls in progress, {retries_left} retries left"
        )?;
        instances.iter().try_for_each(|instance| write!(f, "\n  {instance}"))
    }
}

impl fmt::Display for InstanceExplanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, standing, calls, failures, latency, last_reason } = self;
        write!(f, "{}: {standing}; {calls} calls, {failures} failed", id.escape_debug())?;
        latency.map_or(Ok(()), |latency| write!(f, ", {latency:.1?}"))?;
        last_reason.map_or(Ok(()), |reason| write!(f, "; last choice: {reason}"))
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InUse => "in use",
            Self::OtherZone => "in another zone",
            Self::LastResort => "in use although all instances are unhealthy",
            Self::Ejected { cause, trial_in } => return write!(f, "ejected for {trial_in:.0?} ({cause})"),
            Self::Unhealthy => "unhealthy",
            Self::Maintenance => "in maintenance",
            Self::NoMatch => "lacks a tag, an address or the interface",
        })
    }
}
