//! [`Dependency`]: a policy around calls to something that is not in the registry.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::actors::overload::PossibleEffect;
use tokio::time::Instant;

use crate::calls::attempts::{AttemptPlan, Callee, limited};
use crate::calls::error::{ClientError, FailedCall, Failure};
use crate::calls::explanation::Explanation;
use crate::calls::policy::{CallOptions, Policy};
use crate::calls::table::CalleeTable;

/// Protects calls to a database, or any other future. It needs neither the registry nor a cluster.
///
/// ```no_run
/// use synod_discovery::calls::{Dependency, Failure, Policy};
/// use tokio::net::TcpStream;
///
/// async fn connect(node: &synod::Node) -> Result<TcpStream, Box<dyn std::error::Error>> {
///     let database = Dependency::new(node, "postgres", Policy::default().max_concurrent(20))?;
///     let attempt = |_time_left| async { TcpStream::connect("db:5432").await.map_err(Failure::not_executed) };
///     Ok(database.call(attempt).await?)
/// }
/// ```
#[derive(Clone)]
pub struct Dependency(Arc<Callee>);

impl Dependency {
    /// `name` appears in errors, logs and metrics. On one node, all dependencies with the same name and policy share their state.
    ///
    /// # Errors
    /// [`ClientError`].
    pub fn new(node: &Node, name: &str, policy: Policy) -> Result<Self, ClientError> {
        CalleeTable::callee(node, name, None, policy).map(Self)
    }

    /// Runs `attempt` once or more often, with the time that it has. Its future is dropped after that time.
    ///
    /// # Errors
    /// [`FailedCall`].
    pub async fn call<T, E, F: Future<Output = Result<T, Failure<E>>>>(
        &self,
        attempt: impl FnMut(Duration) -> F,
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
        mut attempt: impl FnMut(Duration) -> F,
    ) -> Result<T, FailedCall<E>> {
        let send = |plan: AttemptPlan| limited(plan.until, attempt(plan.until - Instant::now()));
        let effect = PossibleEffect::begin();
        let (answer, _slot) = self.0.run(options, send).await.inspect_err(|it| effect.fail(it.outcome))?;
        Ok(answer)
    }

    /// The state of its breaker, bulkhead and retry budget.
    #[must_use]
    pub fn explain(&self) -> Explanation {
        self.0.explain()
    }
}

impl fmt::Debug for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Dependency").field(&self.0.protection.callee).finish()
    }
}
