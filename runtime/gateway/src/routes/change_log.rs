//! Logs which client changes the data of entities by an administrator's route. It logs no bodies, which an erasure could not reach.

use actix_web::HttpRequest;

use crate::auth::authenticator::Caller;

pub(crate) fn log_change(request: &HttpRequest, stage: &str) {
    let caller = Caller::of(request);
    let client: &str = if let Ok(Caller::Known(client)) = &caller { &client.name } else { "-" };
    let peer = request.peer_addr().map(|it| it.to_string()).unwrap_or_default();
    tracing::info!(client, %peer, request = %request.uri(), stage, "an administrator changes entities");
}
