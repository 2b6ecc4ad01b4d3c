//! Protected calls: to a service by its name, to actors by their name, or to anything else, such as a database.
//!
//! A call passes bulkhead, circuit breaker and rate limit once. Each of its attempts then gets an instance from the balancer.
//! All state belongs to the calling node. Nodes share the registry's lists, but not what their calls have shown.

mod actor_client;
mod attempts;
mod dependency;
pub(crate) mod detached;
mod error;
mod explanation;
mod metrics;
mod policy;
mod pool;
mod pool_sources;
mod protection;
mod service_client;
mod table;

pub use actor_client::ActorClient;
pub use attempts::CallSlot;
pub use dependency::Dependency;
pub use error::{CallCause, ClientError, FailedCall, Failure};
pub use explanation::{Explanation, InstanceExplanation, Standing};
pub use policy::{CallOptions, Policy};
pub use service_client::{CallTarget, ServiceClient};
#[doc(no_inline)]
pub use synod::protocols::balance::{BalancerConfig, Strategy};
#[doc(no_inline)]
pub use synod::protocols::resilience::{BreakerConfig, BreakerState};
