//! [`ServiceClient`]: calls to the instances of a service that have an address, with any library.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::actors::overload::PossibleEffect;
use synod::protocols::balance::{Pick, Reason};
use tokio::time::Instant;

use crate::calls::attempts::{AttemptPlan, CallSlot, Callee, limited};
use crate::calls::error::{CallCause, ClientError, FailedCall, Failure};
use crate::calls::explanation::Explanation;
use crate::calls::policy::{CallOptions, Policy};
use crate::calls::pool::{Callable, Reach};
use crate::calls::table::CalleeTable;
use crate::registry::RegisteredInstance;

/// Calls a service by its name. It chooses an instance for each attempt, and your closure makes the request.
///
/// ```no_run
/// use synod_discovery::calls::{CallTarget, Failure, Policy, ServiceClient};
/// use tokio::net::TcpStream;
///
/// async fn connect(node: &synod::Node) -> Result<TcpStream, Box<dyn std::error::Error>> {
///     let stock = ServiceClient::new(node, "stock", Policy::default())?;
///     let attempt = |to: CallTarget| async move {
///         TcpStream::connect((to.address(), to.port())).await.map_err(Failure::not_executed)
///     };
///     Ok(stock.call(attempt).await?)
/// }
/// ```
#[derive(Clone)]
pub struct ServiceClient(pub(super) Arc<Callee>);

/// The instance for one attempt. It prints as `address:port`, with brackets around an IPv6 address.
#[derive(Clone)]
pub struct CallTarget {
    callable: Arc<Callable>,
    pick: Pick,
    until: Instant,
}

impl ServiceClient {
    /// The service need not exist yet. On one node, all clients with the same name and policy share their state.
    ///
    /// # Errors
    /// [`ClientError`].
    pub fn new(node: &Node, service: &str, policy: Policy) -> Result<Self, ClientError> {
        CalleeTable::callee(node, service, Some(Reach::Address), policy).map(Self)
    }

    /// A client of the actors under a name, whatever their interface.
    ///
    /// # Errors
    /// [`ClientError`].
    #[doc(hidden)]
    pub fn of_actors(node: &Node, name: &str, policy: Policy) -> Result<Self, ClientError> {
        CalleeTable::callee(node, name, Some(Reach::AnyActor), policy).map(Self)
    }

    /// Runs `attempt` with one instance, and after a failure with another. Its future is dropped when its time is over.
    ///
    /// # Errors
    /// [`FailedCall`].
    pub async fn call<T, E, F: Future<Output = Result<T, Failure<E>>>>(
        &self,
        attempt: impl FnMut(CallTarget) -> F,
    ) -> Result<T, FailedCall<E>> {
        self.call_with(CallOptions::new(), attempt).await
    }

    /// Like [`call`](Self::call), with options.
    ///
    /// # Errors
    /// [`FailedCall`].
    pub async fn call_with<T, E, F: Future<Output = Result<T, Failure<E>>>>(
        &self,
        options: CallOptions,
        attempt: impl FnMut(CallTarget) -> F,
    ) -> Result<T, FailedCall<E>> {
        self.call_streaming(options, attempt).await.map(|(answer, _slot)| answer)
    }

    /// Like [`call_with`](Self::call_with), for an answer whose body follows. Keep the slot until the body has ended.
    ///
    /// Deadline, breaker and balancer judge the call up to its answer. The bulkhead and least connections count it until you drop the slot.
    ///
    /// # Errors
    /// [`FailedCall`].
    pub async fn call_streaming<T, E, F: Future<Output = Result<T, Failure<E>>>>(
        &self,
        options: CallOptions,
        mut attempt: impl FnMut(CallTarget) -> F,
    ) -> Result<(T, CallSlot), FailedCall<E>> {
        let send = |plan: AttemptPlan| {
            let (until, (callable, pick)) = (plan.until, plan.into_choice());
            limited(until, attempt(CallTarget { callable, pick, until }))
        };
        let effect = PossibleEffect::begin();
        self.0.run(options, send).await.inspect_err(|failed| effect.fail(failed.outcome))
    }

    /// Like [`call_streaming`](Self::call_streaming), but never drops an attempt. It has to keep [`CallTarget::time_left`] itself.
    ///
    /// # Errors
    /// [`FailedCall`].
    #[doc(hidden)]
    pub async fn call_self_timed<T, E, F: Future<Output = Result<T, Failure<E>>>>(
        &self,
        options: CallOptions,
        mut attempt: impl FnMut(CallTarget) -> F,
    ) -> Result<(T, CallSlot), FailedCall<E>> {
        let send = |plan: AttemptPlan| {
            let (until, (callable, pick)) = (plan.until, plan.into_choice());
            attempt(CallTarget { callable, pick, until })
        };
        self.0.run(options, send).await
    }

    /// The instance that the next call would get, and why. It changes nothing.
    ///
    /// # Errors
    /// Why there is none.
    #[doc(hidden)]
    pub fn preview(&self, options: CallOptions) -> Result<(Arc<RegisteredInstance>, Reason), CallCause> {
        self.0.pool.as_ref().ok_or(CallCause::NoInstance)?.preview(options)
    }

    /// The state of the breaker, and why each instance gets calls or not.
    #[must_use]
    pub fn explain(&self) -> Explanation {
        self.0.explain()
    }
}

impl CallTarget {
    /// The instance, with its id, tags and metadata.
    #[must_use]
    pub fn instance(&self) -> &RegisteredInstance {
        &self.callable.instance
    }

    /// Its host name or IP address.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.instance().address
    }

    /// Its port.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.instance().port
    }

    /// The time until this attempt is dropped. Pass it on, so that the callee can stop too.
    #[must_use]
    pub fn time_left(&self) -> Duration {
        self.until - Instant::now()
    }

    /// Why the balancer chose the instance.
    #[must_use]
    pub const fn reason(&self) -> Reason {
        self.pick.reason
    }
}

impl fmt::Display for CallTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (address, port) = (self.address(), self.port());
        if address.contains(':') { write!(f, "[{address}]:{port}") } else { write!(f, "{address}:{port}") }
    }
}

impl fmt::Debug for CallTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {self} ({})", self.instance().id, self.pick)
    }
}

impl fmt::Debug for ServiceClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServiceClient").field(&self.0.protection.callee).finish()
    }
}
