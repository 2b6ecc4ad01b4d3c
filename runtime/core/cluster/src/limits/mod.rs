//! Limits for the calls of a whole cluster to an outside service, by key.
//!
//! The rules are values in `synod_protocols::resilience::permits`. A node starts its `client` of a limit at the first call, and from then on competes
//! for the limit's `gate`, which is a singleton.

mod client;
mod error;
mod gate;
mod limit;
mod route_calls;
mod service;
mod ticket;
mod waiter;

pub use error::LimitError;
pub use limit::Limit;
pub use ticket::LimitTicket;
pub use waiter::{LongWaits, PermitWaiter, WaitNotice};
