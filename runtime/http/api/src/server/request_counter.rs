//! The middleware that counts every answered request.

use actix_web::HttpMessage;
use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::middleware::Next;
use actix_web::web::Data;
use tokio::time::Instant;

use crate::routing::MatchedPattern;
use crate::state::gateway_state::GatewayState;

/// Counts a request when its answer begins.
pub(crate) async fn count(
    request: ServiceRequest,
    next: Next<impl MessageBody>,
) -> Result<ServiceResponse<impl MessageBody>, actix_web::Error> {
    let begun = Instant::now();
    let state = request.app_data::<Data<GatewayState>>().cloned();
    let method = request.method().clone();
    let answer = next.call(request).await?;
    if let Some(state) = state {
        // The pattern and not the path: labels are few, keys are many. A refused request has not reached its route.
        let served = answer.request().extensions().get::<MatchedPattern>().map(|it| it.0.clone());
        let route = served.or_else(|| answer.request().match_pattern().map(Into::into));
        let route = route.as_deref().unwrap_or("other");
        state.metrics.record(route, &method, answer.status().as_u16(), begun.elapsed());
    }
    Ok(answer)
}
