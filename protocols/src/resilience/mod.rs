//! Protection of callers and of what they call: circuit breaker, retry budget, bulkhead and rate limit.
//!
//! Each is a value that takes the time as an argument. None of them waits, locks or makes a call.

mod breaker;
mod budget;
mod bulkhead;
#[doc(hidden)]
pub mod permits;
mod rate_limiter;
mod window;

pub use breaker::{Breaker, BreakerConfig, BreakerState, CallResult, OpenCause, Permit};
pub use budget::{RetryBudget, RetryBudgetConfig};
pub use bulkhead::Bulkhead;
pub use rate_limiter::RateLimiter;
