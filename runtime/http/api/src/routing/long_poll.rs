//! Runs the handler of a route that may wait for a change. A waiting request counts as a watch.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use crate::auth::authenticator::{Authenticator, Caller};
use crate::fault::Fault;
use crate::state::gateway_state::GatewayState;

/// A request that is answered within this time does not count as a watch, so plain reads work while all places are taken.
const GRACE: Duration = Duration::from_millis(250);
const STOPPING: Fault = Fault::Elsewhere("this node is shutting down: ask another one");
const RIGHTS_CHANGED: &str = "the client's rights changed while the request waited: ask again";

/// Marks a request whose handler may wait this long.
#[derive(Clone, Copy, Debug)]
pub(super) struct LongPoll(pub(super) Duration);

/// The handler's answer, unless no place is free, the gateway stops, or the caller's rights change.
pub(super) async fn run<T>(
    answer: impl Future<Output = T>,
    caller: Caller,
    state: &GatewayState,
) -> Result<T, Fault> {
    let mut answer = pin!(answer);
    if let Ok(answer) = timeout(GRACE, &mut answer).await {
        return Ok(answer);
    }
    let full = |_| Fault::ManyWatches { limit: state.config.watches_max() };
    let _place = state.watches.try_acquire().map_err(full)?;
    let mut stopping = state.stopping.clone();
    tokio::select! {
        biased;
        () = rights_changed(state.authenticator.clone(), caller) => Err(Fault::NotReady(RIGHTS_CHANGED.to_owned())),
        answer = answer => Ok(answer),
        () = stopping.wait() => Err(STOPPING),
    }
}

/// Completes when the token file drops the caller or gives it other rights.
async fn rights_changed(mut authenticator: Authenticator, caller: Caller) {
    loop {
        authenticator.changed().await;
        if authenticator.renew(caller.clone()).as_ref() != Some(&caller) {
            return;
        }
    }
}
