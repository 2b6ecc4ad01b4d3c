//! Runs a call of a route or an actor under a limit.

use std::future::poll_fn;
use std::time::Duration;

use tokio::time::timeout;

use crate::limits::error::LimitError;
use crate::limits::limit::Limit;
use crate::limits::ticket::LimitTicket;
use crate::limits::waiter::WaitNotice;
use crate::node::Node;

impl Limit {
    /// Waits for a permit of `key`, and then runs `call`. The permit is free as soon as `call` gives `Ok`.
    ///
    /// After an `Err`, or if you drop the future, the service may still be working. Such a call counts as the [longest call](Limit::longest_call).
    ///
    /// # Errors
    /// [`LimitError`]. The call has not begun.
    pub async fn call<T, E>(
        self,
        node: &Node,
        key: &str,
        call: impl IntoFuture<Output = Result<T, E>>,
    ) -> Result<Result<T, E>, LimitError> {
        let ticket = self.permit(node, key).await?;
        Ok(run(ticket, call).await)
    }

    /// As [`Limit::call`], but waits at most `wait_max` for the permit. That time does not limit the call itself.
    ///
    /// # Errors
    /// [`LimitError::Busy`] after that time, or another [`LimitError`]. The call has not begun.
    pub async fn call_within<T, E>(
        self,
        node: &Node,
        key: &str,
        wait_max: Duration,
        call: impl IntoFuture<Output = Result<T, E>>,
    ) -> Result<Result<T, E>, LimitError> {
        let permit = timeout(wait_max, self.permit(node, key)).await;
        let ticket = permit.unwrap_or(Err(LimitError::Busy(self.name)))?;
        Ok(run(ticket, call).await)
    }

    async fn permit(self, node: &Node, key: &str) -> Result<LimitTicket, LimitError> {
        let ticket = LimitTicket::new(node, self, key, WaitNotice::Problem)?;
        poll_fn(|context| ticket.poll_begin(context.waker())).await?;
        Ok(ticket)
    }
}

async fn run<T, E>(ticket: LimitTicket, call: impl IntoFuture<Output = Result<T, E>>) -> Result<T, E> {
    call.await.inspect(|_| ticket.release())
}
