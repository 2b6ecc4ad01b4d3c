//! Ties the events of a response to live reads that say whether its reader has the right to them.

use std::future::ready;

use futures_util::stream::{BoxStream, StreamExt};
use synod::internal::entities::{LiveUpdate, RawLiveRead};
use synod::services::entities::LiveReadError;

use crate::live::event_stream::EventStream;
use crate::live::read_failure::ReadFailure;

type PermissionUpdates = BoxStream<'static, Result<LiveUpdate, LiveReadError>>;

/// Waits for the first answer of each permission. The events end at any update but `true`.
pub(super) async fn permitted(mut events: EventStream, permissions: Vec<RawLiveRead>) -> EventStream {
    for permission in permissions {
        let mut updates = permission.into_updates();
        if let Some(failure) = next_refusal(&mut updates).await {
            events.fail_at(None, Box::pin(ready(failure)));
            break;
        }
        events.fail_at(None, Box::pin(withdrawal(updates)));
    }
    events
}

/// Completes when the right is lost, or can no longer be checked.
pub(crate) async fn withdrawal(mut updates: PermissionUpdates) -> ReadFailure {
    loop {
        if let Some(failure) = next_refusal(&mut updates).await {
            return failure;
        }
    }
}

/// `None` if the next update confirms the right.
pub(crate) async fn next_refusal(updates: &mut PermissionUpdates) -> Option<ReadFailure> {
    let (status, cause, error) = match updates.next().await {
        Some(Ok(LiveUpdate::Answer(answer))) if answer.json().is_some_and(|it| *it == "true") => return None,
        Some(Ok(LiveUpdate::Answer(_))) => (403, "refused", "the caller has no right to this read"),
        Some(Err(error)) => return Some(error.into()),
        Some(Ok(_)) | None => {
            (503, "unavailable", "this node cannot check the right to this read: connect again")
        }
    };
    Some(ReadFailure { status, cause, error: error.into() })
}
