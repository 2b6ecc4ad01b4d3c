//! A choice of a backend, its reason, and the outcome of its call.

use std::fmt;

use crate::types::Timestamp;

/// The backend for one call. Give it to [`Balancer::report`](super::Balancer::report) exactly once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the call counts as open until it is reported"]
pub struct Pick {
    /// The backend's position in the list that was in force at the choice.
    pub position: usize,
    /// The backend's key.
    pub key: u64,
    /// Why the balancer chose it.
    pub reason: Reason,
    /// The backend is in another zone, although the own zone has backends.
    pub is_spill_over: bool,
    pub(super) started: Timestamp,
    pub(super) generation: u64,
    /// Its number among the calls of the backend.
    pub(super) number: u64,
}

/// Why a balancer chose a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// No other backend was available.
    OnlyChoice,
    /// It was next in a round robin.
    NextInTurn,
    /// It had the fewest open calls for its weight.
    FewestOpenCalls,
    /// Of two random backends, it had the lower product of latency and open calls.
    BetterOfTwo,
    /// The hash key belongs to it.
    HashOwner,
    /// The owner of the hash key was at its load bound, or was to be avoided.
    HashOverflow,
    /// It lost recent comparisons, and this call tests whether it still should.
    Recheck,
    /// It is ejected, and returns if this call succeeds.
    Trial,
}

/// What a call showed about its backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PickOutcome {
    /// The backend answered. That includes an answer that rejects a bad request.
    Success,
    /// The backend was unreachable, lost the call, or timed out.
    Failure,
    /// The caller dropped the call, or never made it.
    Cancelled,
    /// The backend answered with a fault that may concern only this request, such as status 500.
    /// That ejects it only while another backend does much better.
    ErrorAnswer,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OnlyChoice => "no other is available",
            Self::NextInTurn => "next in turn",
            Self::FewestOpenCalls => "fewest open calls",
            Self::BetterOfTwo => "better of two by latency and open calls",
            Self::HashOwner => "owns the hash key",
            Self::HashOverflow => "the owner of the hash key is full or has just failed",
            Self::Recheck => "recheck after a slow, failed or unanswered call",
            Self::Trial => "trial call to end its ejection",
        })
    }
}

/// The reason, and whether the call left the own zone.
impl fmt::Display for Pick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let zone = if self.is_spill_over { ", outside the own zone" } else { "" };
        write!(f, "{}{zone}", self.reason)
    }
}
