//! Chooses a backend for each call, and stops choosing backends that fail or stall.
//!
//! A [`Balancer`] makes no calls and repeats none. Its owner asks for a [`Pick`], makes the call, and reports the outcome.
//! It uses only what its own calls show, and shares nothing with other balancers.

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
