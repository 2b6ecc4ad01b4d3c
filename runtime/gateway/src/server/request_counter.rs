//! The middleware that counts every answered request.

use std::borrow::Cow;

use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::middleware::Next;
use actix_web::web::Data;
use tokio::time::Instant;

use crate::request::key::{KEY_PREFIX, KEYS};
use crate::state::gateway_state::GatewayState;

/// Counts a request when its answer begins.
pub(crate) async fn count(
    request: ServiceRequest,
    next: Next<impl MessageBody>,
) -> Result<ServiceResponse<impl MessageBody>, actix_web::Error> {
    let begun = Instant::now();
    let state = request.app_data::<Data<GatewayState>>().cloned();
    let method = request.method().clone();
    // The pattern and not the path: labels are few, keys are many. Theirs is known without matching the path once more.
    let route = if request.path().starts_with(KEY_PREFIX) {
        Cow::Borrowed(KEYS)
    } else {
        request.match_pattern().map_or(Cow::Borrowed("other"), Cow::Owned)
    };
    let answer = next.call(request).await;
    if let Some(state) = state {
        let status = match &answer {
            Ok(response) => response.status(),
            Err(error) => error.as_response_error().status_code(),
        };
        state.metrics.record(&route, &method, status.as_u16(), begun.elapsed());
    }
    answer
}
