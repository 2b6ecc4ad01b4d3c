//! Chooses a backend for each call, and stops choosing backends that fail or stall.
//!
//! A [`Balancer`] makes no calls and repeats none. Its owner asks for a [`Pick`], makes the call, and reports the outcome.
//! It uses only what its own calls show, and shares nothing with other balancers.
//! To use it alone, call `set_backends` and `choose`, and `report` each pick once, a timeout as `Failure`.
//!
//! # Choice
//!
//! Peak EWMA follows a slower call at once, and a faster one gradually. Latencies within a factor of 1.5 plus 5 ms count as equal, and then
//! open calls and weights decide. A backend with more failures, refusals or *abandoned* calls (dropped by the caller) gets at most its share.
//!
//! # Ejection
//!
//! By default, a backend is ejected in these cases:
//!
//! - Five calls in a row fail, or are abandoned. Error answers and abandoned calls need a longer run if the others have some too.
//!   Sticky keys need 20 error answers.
//! - Five calls fail within 5 to 10 s, at four times the failure rate of the others. Not with sticky keys.
//! - Three calls (256 with sticky keys) get no answer for `slow_call`, while younger calls succeed elsewhere. Long polls at two backends
//!   lengthen that time.
//!
//! A failed or unanswered trial doubles the time of an ejection, and so does another ejection within two minutes of the return.
//! A new address ends it. While no further failing backend may be ejected, the ejected ones share up to ten trials a second.
//!
//! A *recheck* tests a backend that loses comparisons: 0.1 s after a failure, or about once a second if it is slow.
//! Trials and rechecks are real calls, but never retries, and at most a third of the backend's share.

mod backend;
mod balancer;
mod candidates;
mod config;
mod ejection;
mod failure_window;
mod pick;
mod strategies;

pub use backend::{Backend, BackendStatus};
pub use balancer::Balancer;
pub use config::{BalancerConfig, Strategy};
pub use ejection::{EjectionCause, EjectionEvent};
pub use pick::{Pick, PickOutcome, Reason};
